package import ChunkStore
internal import Gossip
package import Support

/// A request to a peer over the encrypted stream (Sources/Gossip/wire-formats.md).
package enum PeerRequest: Hashable, Sendable {
    /// A gossip exchange.
    case exchange([UInt8])
    /// Requests the state of cached content, long-polling until more than `knownBytes` are present or
    /// `timeout` milliseconds have passed. The response includes the piece digests from index `knownPieces`,
    /// or the content itself if `wantsBytes` is set and the content is small. With `wantsStates`, the digests may be
    /// of the kind `states`.
    case find(
        ContentRequest, knownBytes: Int64, knownPieces: Int, timeout: UInt32, wantsBytes: Bool,
        wantsStates: Bool = false)
    /// Requests a byte range of at most `PeerExchange.pieceLength`.
    case bytes(ContentRequest, TransferKey, Range<Int64>)
    /// Requests the last result that the peer's own upstream returned for a mutable name.
    case statement(ReferenceName)
    case ping
    /// Asks the peer to probe connectivity back to the requester.
    case trial
    /// Requests the recipe of a cached blob, in a version that the requester can read.
    case recipe(ContentRequest, Digest, upTo: UInt8 = Recipe.layerVersion)
    /// Requests up to `chunkLimit` chunks of a blob.
    case chunks(ContentRequest, Digest, [ChunkID])
    /// Tunnels an HTTP request to the peer's server. Only for members that advertise themselves as parents.
    case tunnel(TunneledRequest)
    /// A message about hosted content, for members with the private role. Its bytes are opaque to this layer.
    case hosting([UInt8])
    /// A message about layer deltas. Its bytes are opaque to this layer.
    case layerDelta([UInt8])
    /// A message for a service of a higher layer. Its bytes are opaque to this layer.
    case service(PeerService, [UInt8])

    package static let chunkLimit = 1024
    /// The maximum size of a request in bytes.
    package static let byteLimit = 1 << 20
    static let nameByteLimit = ReferenceName.maximumByteCount

    /// Whether the reply counts as content that the peer has served.
    var isForContent: Bool {
        switch self {
        case .find, .bytes, .recipe, .chunks, .tunnel, .layerDelta: true
        case .exchange, .statement, .ping, .trial, .hosting, .service: false
        }
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        switch self {
        case .exchange(let bytes):
            writer.write(UInt8(1))
            writer.write(bytes)
        case .find(
            let contentRequest, let knownBytes, let knownPieces, let timeout, let wantsBytes, let wantsStates):
            writer.write(UInt8(2))
            contentRequest.write(to: &writer)
            writer.write(knownBytes)
            writer.write(UInt32(clamping: knownPieces))
            writer.write(timeout)
            writer.write(UInt8((wantsBytes ? 1 : 0) | (wantsStates ? 2 : 0)))
        case .bytes(let contentRequest, let transfer, let range):
            writer.write(UInt8(3))
            contentRequest.write(to: &writer)
            transfer.write(to: &writer)
            writer.write(range.lowerBound)
            writer.write(UInt32(clamping: range.upperBound - range.lowerBound))
        case .statement(let name):
            writer.write(UInt8(4))
            writer.writeText(name.text)
        case .ping: writer.write(UInt8(5))
        case .trial: writer.write(UInt8(6))
        case .recipe(let contentRequest, let digest, let version):
            writer.write(UInt8(7))
            contentRequest.write(to: &writer)
            digest.write(to: &writer)
            if version != Recipe.layerVersion { writer.write(version) }
        case .chunks(let contentRequest, let digest, let ids):
            writer.write(UInt8(8))
            contentRequest.write(to: &writer)
            digest.write(to: &writer)
            writer.writeNumber(ids.count)
            for id in ids { writer.write(id.bytes) }
        case .tunnel(let request):
            writer.write(UInt8(10))
            request.write(to: &writer)
        case .layerDelta(let bytes):
            writer.write(UInt8(15))
            writer.write(bytes)
        case .hosting(let bytes):
            writer.write(UInt8(14))
            writer.write(bytes)
        case .service(let service, let bytes):
            writer.write(service.rawValue)
            writer.write(bytes)
        }
        return writer.bytes
    }

    /// - Returns: nil for an unknown request type, which may belong to an earlier or a later version.
    package static func decode(_ bytes: [UInt8]) throws(WireError) -> PeerRequest? {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1: return .exchange(Array(reader.rest))
        case 2:
            let request = try ContentRequest(from: &reader)
            let knownBytes: Int64 = try reader.read()
            guard knownBytes >= 0 else { throw .malformed("negative byte count") }
            let knownPieces = Int(try reader.read(UInt32.self))
            let timeout = try reader.read(UInt32.self)
            let flags: UInt8 = try reader.read()
            return .find(
                request, knownBytes: knownBytes, knownPieces: knownPieces, timeout: timeout,
                wantsBytes: flags & 1 != 0, wantsStates: flags & 2 != 0)
        case 3:
            let (request, transfer) = (try ContentRequest(from: &reader), try TransferKey(from: &reader))
            let start: Int64 = try reader.read()
            let count = Int64(try reader.read(UInt32.self))
            guard start >= 0, start < 1 << 50, (1...PeerExchange.pieceLength).contains(count) else {
                throw .malformed("invalid range of \(count) bytes at \(start)")
            }
            return .bytes(request, transfer, start..<start + count)
        case 4: return .statement(try ReferenceName(from: &reader))
        case 5: return .ping
        case 6: return .trial
        case 7:
            return .recipe(
                try ContentRequest(from: &reader), try Digest(from: &reader), upTo: try version(from: &reader)
            )
        case 8:
            let (request, digest) = (try ContentRequest(from: &reader), try Digest(from: &reader))
            var ids: [ChunkID] = []
            for _ in 0..<(try reader.readCount(limit: chunkLimit)) {
                guard let id = ChunkID(try reader.readBytes(ChunkID.byteCount)) else { throw .truncated }
                ids.append(id)
            }
            return .chunks(request, digest, ids)
        case 10: return .tunnel(try TunneledRequest(from: &reader))
        case 14: return .hosting(Array(reader.rest))
        case 15: return .layerDelta(Array(reader.rest))
        case let type: return PeerService(rawValue: type).map { .service($0, Array(reader.rest)) }
        }
    }

    /// Reads the optional recipe version, which earlier releases omit.
    private static func version(from reader: inout WireReader) throws(WireError) -> UInt8 {
        reader.rest.isEmpty ? Recipe.layerVersion : try reader.read(UInt8.self)
    }
}

extension ReferenceName {
    package init(from reader: inout WireReader) throws(WireError) {
        let text = try reader.readText(limit: PeerRequest.nameByteLimit)
        do { try self.init(text) } catch { throw .malformed("\(error)") }
    }
}

extension ContentRequest {
    /// Whether SHA-256's states at the ends of the pieces can prove the content.
    var isProvableByStates: Bool {
        if case .blob(let digest) = subject { digest.algorithm == .sha256 } else { false }
    }

    package init(from reader: inout WireReader) throws(WireError) {
        switch try reader.read(UInt8.self) {
        case 1: self.init(.blob(try Digest(from: &reader)))
        case 2: self.init(.reference(try ReferenceName(from: &reader)))
        case 3:
            let digest = try Digest(from: &reader)
            self.init(.blob(digest), under: try ReferenceName(from: &reader))
        default: throw .malformed("unknown content type")
        }
    }

    package func write(to writer: inout WireWriter) {
        switch (subject, under) {
        case (.blob(let digest), nil):
            writer.write(UInt8(1))
            digest.write(to: &writer)
        case (.reference(let name), _):
            writer.write(UInt8(2))
            writer.writeText(name.text)
        case (.blob(let digest), let name?):
            writer.write(UInt8(3))
            digest.write(to: &writer)
            writer.writeText(name.text)
        }
    }
}

extension TransferKey {
    package init(from reader: inout WireReader) throws(WireError) {
        switch try reader.read(UInt8.self) {
        case 1: self = .digest(try Digest(from: &reader))
        case 2: self = .download(Array(try reader.readBytes(16)))
        default: throw .malformed("unknown transfer type")
        }
    }

    package func write(to writer: inout WireWriter) {
        switch self {
        case .digest(let digest):
            writer.write(UInt8(1))
            digest.write(to: &writer)
        case .download(let id):
            writer.write(UInt8(2))
            writer.write(id)
        }
    }
}
