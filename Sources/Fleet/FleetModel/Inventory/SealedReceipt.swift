import Gossip
import Support

/// A key with which receipts are sealed for one head office node, which derives it from its node key.
package struct ReceiptKey: Codable, Sendable, Equatable {
    /// The number of the cluster's revocation list. A revoked head office node knows only the keys of earlier epochs.
    package let epoch: UInt64
    /// 32 bytes in base64url.
    package let secret: String

    package init(of key: NodeKey, epoch: UInt64) {
        self.epoch = epoch
        secret = Base64URL.encode(key.derivedKey("edgenode receipt key v1 \(epoch)"))
    }
}

/// An encrypted `SiteReceipt` (Sources/Fleet/wire-formats.md).
package struct SealedReceipt: Sendable, Equatable {
    /// The key of the ciphertext, encrypted for one head office node.
    package struct Slot: Sendable, Equatable {
        package let epoch: UInt64
        package let wrappedKey: [UInt8]

        package init(epoch: UInt64, wrappedKey: [UInt8]) {
            self.epoch = epoch
            self.wrappedKey = wrappedKey
        }
    }

    package static let slotLimit = 32
    private static let version: UInt8 = 1

    package let slots: [Slot]
    package let ciphertext: [UInt8]

    package init(slots: [Slot], ciphertext: [UInt8]) {
        self.slots = slots
        self.ciphertext = ciphertext
    }

    package init(parsing bytes: [UInt8]) throws {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == Self.version else {
            throw WireError.malformed("the receipt is from a later release")
        }
        slots = try (0..<reader.readCount(limit: Self.slotLimit)).map { _ in
            Slot(epoch: try reader.readNumber(), wrappedKey: Array(try reader.readBlock(limit: 64)))
        }
        ciphertext = Array(reader.rest)
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(Self.version)
        writer.writeNumber(slots.count)
        for slot in slots {
            writer.writeNumber(slot.epoch)
            writer.writeBlock(slot.wrappedKey)
        }
        return writer.bytes + ciphertext
    }
}

/// The body of `PUT /api/v1/sites/self`: a sealed receipt, signed by the node that returns it.
package struct ReceiptRequest: Sendable {
    package static let byteLimit = 1 << 20
    private static let domain = Array("edgenode-site-receipt-v1\n".utf8)

    package let node: NodeID
    package let receipt: [UInt8]

    package static func body(returning receipt: [UInt8], key: NodeKey) -> [UInt8] {
        key.id.bytes + key.sign(domain + receipt) + receipt
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        let node = NodeID(bytes: Array(try reader.readBytes(NodeID.byteCount)))
        let signature = Array(try reader.readBytes(NodeKey.signatureByteCount))
        receipt = Array(reader.rest)
        guard let node, node.isValid(signature, of: Self.domain + receipt) else {
            throw .malformed("the request is not signed by the node's key")
        }
        self.node = node
    }
}
