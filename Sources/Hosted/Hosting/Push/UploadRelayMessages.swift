import HTTPFront
import RegistryCore
import Support

/// A step of a client's upload, sent to the peer that has the upload (Sources/Hosted/replication-format.md).
struct UploadRelayRequest: Sendable {
    /// The most bytes of a blob in one request.
    static let pieceSize = 256 << 10

    enum Step: Sendable {
        /// Asks for the result of the request with the same number, which was `pending`.
        case poll
        case status
        case takeOver
        case expect(bytes: Int64)
        case append(writer: Int, offset: Int64, ArraySlice<UInt8>)
        case finish(writer: Int, Digest)
        case cancel
        /// Links a blob of another repository. It needs no upload.
        case mount(Digest, from: String)
    }

    /// A random number.
    var number: UInt64
    /// With its registry.
    var repository: String
    var upload: String
    var step: Step
}

extension UploadRelayRequest {
    /// - Returns: nil for a step of a later release.
    init?(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        (number, repository, upload) = (
            try reader.read(), try reader.readText(limit: 1024), try reader.readText(limit: 64)
        )
        switch try reader.read(UInt8.self) {
        case 0: step = .poll
        case 1: step = .status
        case 2: step = .takeOver
        case 3: step = .expect(bytes: try reader.readSize())
        case 4:
            step = .append(
                writer: try reader.readCount(limit: .max), offset: try reader.readSize(),
                try reader.readBlock(limit: Self.pieceSize))
        case 5: step = .finish(writer: try reader.readCount(limit: .max), try Digest(from: &reader))
        case 6: step = .cancel
        case 7: step = .mount(try Digest(from: &reader), from: try reader.readText(limit: 1024))
        default: return nil
        }
    }

    var encoded: [UInt8] {
        var output = WireWriter()
        output.write(number)
        output.writeText(repository)
        output.writeText(upload)
        switch step {
        case .poll: output.write(UInt8(0))
        case .status: output.write(UInt8(1))
        case .takeOver: output.write(UInt8(2))
        case .expect(let bytes):
            output.write(UInt8(3))
            output.writeNumber(UInt64(bytes))
        case .append(let writer, let offset, let bytes):
            output.write(UInt8(4))
            output.writeNumber(writer)
            output.writeNumber(UInt64(offset))
            output.writeBlock(bytes)
        case .finish(let writer, let digest):
            output.write(UInt8(5))
            output.writeNumber(writer)
            digest.write(to: &output)
        case .cancel: output.write(UInt8(6))
        case .mount(let digest, let source):
            output.write(UInt8(7))
            digest.write(to: &output)
            output.writeText(source)
        }
        return output.bytes
    }
}

enum UploadRelayReply: Sendable {
    /// The step is done, and the upload has `count` bytes. `writer` is meaningful after `takeOver`.
    case done(count: Int64, writer: Int)
    case pending
    /// The peer has no such upload, or no such blob to mount.
    case unknown
    /// The error for the client.
    case refused(RegistryError)

    init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 0: self = .done(count: try reader.readSize(), writer: try reader.readCount(limit: .max))
        case 1: self = .pending
        case 3:
            let code = Int(try reader.read(UInt16.self))
            guard (400...599).contains(code) else { throw .malformed("not an HTTP error status") }
            var error = RegistryError(
                Status(code, reason: try reader.readText(limit: 64)),
                RegistryError.Code(rawValue: try reader.readText(limit: 64)) ?? .unknown,
                try reader.readText(limit: 4000))
            let seconds = try reader.readNumber()
            if seconds > 0 { error.headers.add("Retry-After", "\(seconds)") }
            self = .refused(error)
        default: self = .unknown
        }
    }

    var encoded: [UInt8] {
        var output = WireWriter()
        switch self {
        case .done(let count, let writer):
            output.write(UInt8(0))
            output.writeNumber(UInt64(count))
            output.writeNumber(writer)
        case .pending: output.write(UInt8(1))
        case .unknown: output.write(UInt8(2))
        case .refused(let error):
            output.write(UInt8(3))
            output.write(UInt16(error.status.code))
            output.writeText(error.status.reason)
            output.writeText(error.code.rawValue)
            output.writeText(String(error.message.unicodeScalars.prefix(1000)))
            output.writeNumber(error.headers["Retry-After"].flatMap { UInt64($0) } ?? 0)
        }
        return output.bytes
    }
}

extension WireReader {
    fileprivate mutating func readSize() throws(WireError) -> Int64 {
        Int64(try readNumber(limit: UInt64(Int64.max)))
    }
}
