import NIOCore
import Support
import Synchronization

/// Handles a response that has `Content-Encoding: gzip` although the request did not accept it. Some web
/// servers merely label an already compressed layer this way, and the bytes are correct as sent. Some
/// gateways really compress everything they forward. The digest distinguishes the two cases; without a
/// digest, the first bytes do.
enum GzipLabeledBody {
    /// The maximum number of bytes buffered for the decision.
    private static let heldAtMost = 16 << 20
    /// The number of bytes needed to identify the compressed content.
    private static let beginning = 4096

    /// Returns the intended body, decompressed if necessary.
    /// - Parameters:
    ///   - expected: The digest that the body must have, if known.
    ///   - limit: The maximum size of the body in bytes.
    /// - Returns: The body, and the length to use instead of the announced one, which may be unknown.
    static func decode(
        _ body: any UpstreamBody, expecting expected: Digest?, limit: Int64, upstream: String
    ) async throws(UpstreamFailure) -> (body: any UpstreamBody, length: Int64??) {
        var (parts, bytes) = ([ByteBuffer](), [UInt8]())
        var isLayer = false
        while true {
            guard let part = try await body.next() else { break }
            parts.append(part)
            bytes.append(contentsOf: part.readableBytesView)
            if bytes.count - part.readableBytes < beginning, bytes.count >= beginning {
                isLayer = !bytes.starts(with: Gzip.magic) || expected != nil && Gzip.startsArchive(bytes)
            }
            if isLayer { return (ResumedBody(parts, body), nil) }
            guard bytes.count > heldAtMost else { continue }
            // With a digest, only a layer that is compressed twice is certainly a gateway's work.
            guard expected == nil || Gzip.startsGzip(bytes) else { return (ResumedBody(parts, body), nil) }
            return (InflatedBody(ResumedBody(parts, body), limit: limit, upstream: upstream), .some(nil))
        }
        let isMeant = expected.map { Digest($0.algorithm, of: bytes) == $0 } ?? false
        guard !isMeant, bytes.starts(with: Gzip.magic) else { return (ResumedBody(parts, body), nil) }
        guard let plain = Gzip.unpack(bytes, limit: Int(min(limit, Int64(heldAtMost) * 4))) else {
            throw .unusable(upstream: upstream, reason: "failed to decompress the gzip-encoded body")
        }
        return (ResumedBody([ByteBuffer(bytes: plain)], body), Int64(plain.count))
    }

    /// Decompresses an error body if a gateway has compressed it.
    static func decodeErrorBody(_ bytes: [UInt8]) -> [UInt8] {
        bytes.starts(with: Gzip.magic)
            ? Gzip.unpack(bytes, limit: UpstreamErrorResponse.bodyLimit) ?? [] : bytes
    }
}

/// A body that replays parts that were already read before it continues with the rest.
private final class ResumedBody: UpstreamBody {
    /// The parts already read, in reverse order.
    private let taken: Mutex<[ByteBuffer]>
    private let rest: any UpstreamBody

    init(_ parts: [ByteBuffer], _ rest: any UpstreamBody) {
        taken = Mutex(parts.filter { $0.readableBytes > 0 }.reversed())
        self.rest = rest
    }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        if let part = taken.withLock({ $0.popLast() }) { return part }
        return try await rest.next()
    }

    func cancel() { rest.cancel() }
}

/// The gzip format (RFC 1952).
private enum Gzip {
    static let magic: [UInt8] = [0x1f, 0x8b]

    /// Returns whether `bytes` are the start of a compressed tar archive.
    static func startsArchive(_ bytes: [UInt8]) -> Bool {
        guard let start = inflate(bytes, limit: 512, isWhole: false) else { return false }
        return start.count >= 262 && start[257..<262].elementsEqual("ustar".utf8)
    }

    static func startsGzip(_ bytes: [UInt8]) -> Bool {
        inflate(bytes, limit: 512, isWhole: false)?.starts(with: magic) == true
    }

    /// Decompresses `bytes`. Returns nil if they are corrupt or the result is longer than `limit`.
    static func unpack(_ bytes: [UInt8], limit: Int) -> [UInt8]? {
        inflate(bytes, limit: limit, isWhole: true)
    }

    private static func inflate(_ bytes: [UInt8], limit: Int, isWhole: Bool) -> [UInt8]? {
        let inflater = InflatedBody.Inflater()
        inflater.input = ByteBuffer(bytes: bytes)
        var output: [UInt8] = []
        while let block = inflater.step(limit: min(limit + 1, 64 << 10)) {
            output += block.readableBytesView
            if inflater.isFinished, output.count <= limit { return output }
            if output.count > limit || block.readableBytes == 0 { return isWhole ? nil : output }
        }
        return nil
    }
}
