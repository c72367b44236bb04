import GoModule
import LayerDelta
import OCI
import PullThrough
import Support

/// A layer or a module zip, and a name under which the requester may read it.
package struct LayerName: Hashable, Sendable, CustomStringConvertible {
    /// Nil for a module zip.
    package let repository: Repository?
    package let digest: Digest
    let reference: ReferenceName

    package init(_ repository: Repository, _ digest: Digest) {
        (self.repository, self.digest, reference) = (repository, digest, repository.referenceName(of: digest))
    }

    package init(_ zip: ModuleFile, _ digest: Digest) {
        (repository, self.digest, reference) = (nil, digest, zip.name)
    }

    package var zip: ModuleFile? { ModuleFile(zip: reference) }
    package var description: String { repository.map { "\($0)@\(digest)" } ?? reference.text }
}

/// Identifies a delta.
package struct DeltaRequest: Hashable, Sendable {
    package var target: LayerName
    /// The best base comes first. Without any, the delta is the layer in a denser compression.
    package var bases: [LayerName]
    package let effort: DeltaEncoder.Effort
    /// The newest format that the receiver can apply.
    package var format: DeltaFormat
    /// Empty once the sender has chosen the bases.
    package var held = BaseOffer()
    /// Applies only to status requests over HTTP.
    package var poll = StatusPoll()

    package init(
        target: LayerName, bases: [LayerName], effort: DeltaEncoder.Effort, format: DeltaFormat = .v1
    ) {
        self.target = target
        self.bases = bases
        self.effort = effort
        self.format = format
    }

    /// The name of the delta in the cache. It begins with `keyPrefix` of the target.
    var key: String {
        var writer = WireWriter()
        writer.write([format.rawValue, effort.rawValue])
        for layer in [target] + bases { layer.digest.write(to: &writer) }
        return Self.keyPrefix(target.digest) + Digest(of: writer.bytes).hex.prefix(40)
    }

    static func keyPrefix(_ target: Digest) -> String { target.hex.prefix(16) + "-" }
}

/// What a receiver wants from the sender of a delta.
package enum DeltaAction: Hashable, Sendable {
    /// A `DeltaStatus`, once the delta is longer than this or after the hold time of the `StatusPoll`.
    case status(after: Int64)
    case bytes(Range<Int64>)
    /// Bytes of the layer itself.
    case layerBytes(Range<Int64>)
    /// This many bytes, with which the receiver measures the link.
    case padding(Int)
    /// A `DeltaStatus` with the summary of the layer's chunks.
    case summary
    /// The start of a range of the `ChunkReply` to a request of a `ChunkReceiver`.
    case chunks([UInt8], Range<Int64>)

    package static let paddingLimit = 1 << 20
    /// The most bytes of a `ChunkReply` in one HTTP response.
    static let chunkPartLimit: Int64 = 1 << 20

    package var isAboutChunks: Bool {
        switch self {
        case .summary, .chunks: true
        case .status, .bytes, .layerBytes, .padding: false
        }
    }
}

/// The state of a delta at its sender.
package enum DeltaStatus: Hashable, Sendable {
    /// The sender is fetching the layer or a base, or choosing the bases.
    case fetching
    /// The delta waits for an encoder. A node up to 0.4.0 reads this as an empty, incomplete delta.
    case queued(bases: [Digest])
    /// - Parameters:
    ///   - bases: those of the requested or offered bases that the delta is computed for.
    ///   - tail: the last bytes of the delta so far, if the receiver asked for them and they are few.
    case available(size: Int64, isComplete: Bool, bases: [Digest], tail: [UInt8] = [])
    case refused(WholeLayerReason)
    /// An encoded `ChunkSummary`.
    case summary([UInt8])

    /// A refusal is encoded as its index in this list.
    private static let refusals: [WholeLayerReason] = [
        .failed, .baseUnavailable, .noSpace, .busy, .sourceHasNoDeltas, .noBase, .noMemory,
    ]

    /// The bases of the delta; nil until the sender has chosen them.
    var bases: [Digest]? {
        switch self {
        case .queued(let bases), .available(_, _, let bases, _): bases
        case .fetching, .refused, .summary: nil
        }
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        switch self {
        case .fetching: writer.write(UInt8(1))
        case .queued(let bases):
            return DeltaStatus.available(size: 0, isComplete: false, bases: bases).encoded + [1]
        case .available(let size, let isComplete, let bases, let tail):
            writer.write([2, isComplete ? 1 : 0])
            writer.writeNumber(UInt64(size))
            writer.writeNumber(bases.count)
            for base in bases { base.write(to: &writer) }
            if !tail.isEmpty { return writer.bytes + [2] + tail }
        case .refused(let reason): writer.write([3, UInt8(Self.refusals.firstIndex(of: reason) ?? 0)])
        case .summary(let bytes): return [4] + bytes
        }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1: self = .fetching
        case 2:
            let isComplete = try reader.read(UInt8.self) == 1
            let size = Int64(try reader.readNumber(limit: 1 << 50))
            var bases: [Digest] = []
            for _ in 0..<(try reader.readCount(limit: DeltaFormat.newest.baseLimit)) {
                bases.append(try Digest(from: &reader))
            }
            let tail = reader.rest.first == 2 ? Array(reader.rest.dropFirst()) : []
            guard tail.count <= size else { throw .malformed("the status has more bytes than its delta") }
            self =
                reader.rest.first == 1
                ? .queued(bases: bases)
                : .available(size: size, isComplete: isComplete, bases: bases, tail: tail)
        case 3: self = .refused(Self.refusals.dropFirst(Int(try reader.read(UInt8.self))).first ?? .failed)
        case 4: self = .summary(Array(reader.rest))
        default: throw .malformed("unknown delta status")
        }
    }
}

extension DeltaFormat {
    /// The newest format that both this node and one with the given version know.
    init(atMost version: Int64) { self = Self.allCases.last { $0.rawValue <= version } ?? .v1 }
}
