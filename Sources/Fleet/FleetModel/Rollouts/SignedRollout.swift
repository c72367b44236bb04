import Gossip
import Support

/// A rollout with a valid signature (Sources/Fleet/wire-formats.md). Whether its signer is trusted is a separate
/// question.
package struct SignedRollout: Sendable, Equatable {
    package static let byteLimit = 8 << 20
    private static let magic = Array("edgenode-rollout-v1\n".utf8)

    package let rollout: Rollout
    package let signer: NodeID
    package let bytes: [UInt8]

    /// The digest of the rollout alone, which is the same for every signer.
    package var payloadDigest: Digest {
        Digest(
            of: Array(
                bytes.dropFirst(Self.magic.count + NodeID.byteCount).dropLast(NodeKey.signatureByteCount)))
    }

    /// - Throws: `CommandFailure.usage` if the rollout is invalid.
    package init(_ rollout: Rollout, key: NodeKey) throws {
        if let defect = rollout.defect { throw CommandFailure(.usage, defect) }
        let signed = Self.magic + key.id.bytes + (try JSONCoding.encode(rollout))
        (self.rollout, signer, bytes) = (rollout, key.id, SignedEnvelope.sign(signed, with: key))
        guard bytes.count <= Self.byteLimit else {
            throw CommandFailure(.usage, "the rollout's list is larger than 8 MiB; split it")
        }
    }

    /// Returns the key that the start of a list names, so that a receiver can refuse it without parsing it.
    package static func claimedSigner(of bytes: [UInt8]) -> NodeID? {
        guard bytes.count >= magic.count + NodeID.byteCount, bytes.starts(with: magic) else { return nil }
        return NodeID(bytes: Array(bytes.dropFirst(magic.count).prefix(NodeID.byteCount)))
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        let start = Self.magic.count + NodeID.byteCount
        guard (start + NodeKey.signatureByteCount...Self.byteLimit).contains(bytes.count),
            let signer = Self.claimedSigner(of: bytes)
        else { throw .malformed("not a signed rollout of this version") }
        let envelope = SignedEnvelope(bytes)
        guard envelope.isSigned(by: signer) else { throw .malformed("the rollout's signature is invalid") }
        guard let rollout = try? JSONCoding.decode(Rollout.self, from: envelope.body[start...])
        else {
            throw .malformed("the rollout cannot be parsed")
        }
        if let defect = rollout.defect { throw .malformed(defect) }
        (self.rollout, self.signer, self.bytes) = (rollout, signer, bytes)
    }
}
