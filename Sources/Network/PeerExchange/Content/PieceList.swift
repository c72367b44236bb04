internal import ChunkStore
package import Gossip
package import Support

/// The known digests of a body's pieces, signed by the node that ingested the body (Sources/Gossip/wire-formats.md). If
/// a piece does not match its digest, its sender is at fault; if all pieces match but the body does not, the
/// signer is.
package struct PieceList: Hashable, Sendable {
    /// What the digests of a list are.
    package enum Kind: Hashable, Sendable {
        /// The hash of each piece alone.
        case hashes
        /// The body's `PieceStates`. Verifying its pieces then also computes its digest.
        case states
    }

    package static let digestByteCount = 32
    /// The maximum number of digests in one part.
    package static let partLimit = 32
    /// The maximum number of pieces in a body, which limits it to 1 TiB.
    package static let pieceLimit = 1 << 20

    package let transfer: TransferKey
    /// The size of the body in bytes.
    package let size: Int64
    package let signer: NodeID
    package let kind: Kind
    package private(set) var digests: [[UInt8]] = []
    /// What `PieceCheck` needs for each piece: its hash, or the states before and after it.
    private(set) var checksums: [[UInt8]] = []
    /// A hash chain over all digests so far.
    private var chain = [UInt8](repeating: 0, count: 32)

    package init(transfer: TransferKey, size: Int64, signer: NodeID, kind: Kind = .hashes) {
        self.transfer = transfer
        self.size = size
        self.signer = signer
        self.kind = kind
    }

    package static func pieceCount(of size: Int64) -> Int { PieceStates.pieceCount(of: size) }

    package var pieceCount: Int { Self.pieceCount(of: size) }

    package static func range(of piece: Int, size: Int64) -> Range<Int64> {
        PieceStates.range(of: piece, size: size)
    }

    package mutating func append(_ digest: [UInt8]) {
        checksums.append(kind == .hashes ? digest : (digests.last ?? PieceStates.initial) + digest)
        digests.append(digest)
        chain = Blake2b.hash(chain + digest, count: 32)
    }

    /// Returns the message that is signed for the list so far.
    private func statement(in cluster: ClusterID) -> [UInt8] {
        var writer = WireWriter(capacity: 160)
        writer.write(Array((kind == .hashes ? "edgenode piece list v1" : "edgenode piece states v1").utf8))
        writer.write(cluster.bytes)
        transfer.write(to: &writer)
        writer.write(size)
        writer.write(UInt32(digests.count))
        writer.write(chain)
        return writer.bytes
    }

    /// Returns the digests from index `first`, with a signature over the entire list up to the last of them.
    /// - Precondition: `key` is the signer's.
    package func part(from first: Int, limit: Int = partLimit, in cluster: ClusterID, key: NodeKey) -> Part {
        var upTo = self
        if digests.count > first + limit {
            upTo = PieceList(transfer: transfer, size: size, signer: signer, kind: kind)
            for digest in digests.prefix(first + limit) { upTo.append(digest) }
        }
        return Part(
            transfer: transfer, size: size, signer: signer, kind: kind, first: first,
            digests: Array(upTo.digests.dropFirst(first)), signature: key.sign(upTo.statement(in: cluster)))
    }

    /// Appends the next part.
    /// - Returns: false if the part is not the next one or its signature is invalid.
    package mutating func extend(with part: Part, in cluster: ClusterID) -> Bool {
        guard part.transfer == transfer, part.size == size, part.signer == signer, part.kind == kind,
            part.first == digests.count,
            part.digests.count + digests.count <= pieceCount
        else { return false }
        var next = self
        for digest in part.digests { next.append(digest) }
        guard signer.isValid(part.signature, of: next.statement(in: cluster)) else { return false }
        self = next
        return true
    }

    /// A signed range of digests, as sent between peers.
    package struct Part: Hashable, Sendable {
        package let transfer: TransferKey
        package let size: Int64
        package let signer: NodeID
        package let kind: Kind
        package let first: Int
        package let digests: [[UInt8]]
        package let signature: [UInt8]

        init(
            transfer: TransferKey, size: Int64, signer: NodeID, kind: Kind, first: Int, digests: [[UInt8]],
            signature: [UInt8]
        ) {
            self.transfer = transfer
            self.size = size
            self.signer = signer
            self.kind = kind
            (self.first, self.digests, self.signature) = (first, digests, signature)
        }

        package init(from reader: inout WireReader, kind: Kind = .hashes) throws(WireError) {
            self.kind = kind
            transfer = try TransferKey(from: &reader)
            size = try reader.read()
            guard size >= 0, PieceList.pieceCount(of: size) <= PieceList.pieceLimit else {
                throw .malformed("invalid body size \(size)")
            }
            signer = try NodeID(from: &reader)
            first = Int(try reader.read(UInt32.self))
            var digests: [[UInt8]] = []
            for _ in 0..<(try reader.readCount(limit: PieceList.partLimit)) {
                digests.append(Array(try reader.readBytes(PieceList.digestByteCount)))
            }
            self.digests = digests
            signature = Array(try reader.readBytes(NodeKey.signatureByteCount))
        }

        package func write(to writer: inout WireWriter) {
            transfer.write(to: &writer)
            writer.write(size)
            writer.write(signer.bytes)
            writer.write(UInt32(clamping: first))
            writer.writeNumber(digests.count)
            for digest in digests { writer.write(digest) }
            writer.write(signature)
        }
    }
}
