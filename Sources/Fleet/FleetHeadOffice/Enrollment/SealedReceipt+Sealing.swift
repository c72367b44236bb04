import FleetModel
import Gossip
import PeerExchange
import Support

/// Encrypts receipts deterministically, so that all nodes of a head office compute the same profile. Every key that
/// encrypts is derived from what it encrypts, so none is used for two messages.
extension SealedReceipt {
    /// - Parameter keys: one for each head office node, in an order on which these agree.
    init(_ receipt: SiteReceipt, keys: [ReceiptKey]) {
        let plaintext = receipt.encoded
        let secrets = Blake2b.hash(keys.flatMap(\.secret.utf8), count: 32)
        let contentKey = Blake2b.hash(plaintext, key: secrets, count: 32)
        var cipher = SealingKey(contentKey)
        let ciphertext = cipher.seal(plaintext)
        let digest = Blake2b.hash(ciphertext, count: 32)
        let slots = keys.prefix(Self.slotLimit).map { key in
            var wrapper = Self.wrapper(key, digest: digest)
            return Slot(epoch: key.epoch, wrappedKey: wrapper.seal(contentKey))
        }
        self.init(slots: slots, ciphertext: ciphertext)
    }

    /// Returns nil unless the receipt was sealed for this head office node in `minimumEpoch` or later.
    func opened(by node: NodeKey, minimumEpoch: UInt64) -> SiteReceipt? {
        let digest = Blake2b.hash(ciphertext, count: 32)
        for slot in slots where slot.epoch >= minimumEpoch {
            var wrapper = Self.wrapper(ReceiptKey(of: node, epoch: slot.epoch), digest: digest)
            guard let contentKey = wrapper.open(slot.wrappedKey), contentKey.count == 32 else { continue }
            var cipher = SealingKey(contentKey)
            return cipher.open(ciphertext).flatMap { try? SiteReceipt(parsing: $0) }
        }
        return nil
    }

    private static func wrapper(_ key: ReceiptKey, digest: [UInt8]) -> SealingKey {
        SealingKey(Blake2b.hash(digest, key: Blake2b.hash(Array(key.secret.utf8), count: 32), count: 32))
    }
}
