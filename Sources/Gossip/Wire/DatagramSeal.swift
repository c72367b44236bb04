import CSodium
import Support

/// The unencrypted header of a datagram (Sources/Gossip/wire-formats.md).
package struct DatagramHeader: Hashable, Sendable {
    package static let version: UInt8 = 1
    package static let byteCount = 13
    package static let nonceByteCount = 24
    package static let tagByteCount = 16
    /// The size of a datagram without its messages, in bytes.
    package static let overhead = byteCount + nonceByteCount + tagByteCount
    /// The maximum size of a datagram in bytes.
    package static let datagramLimit = 1232
    /// The maximum total size of a datagram's messages in bytes.
    package static let messageLimit = datagramLimit - overhead

    package let sender: NodeTag
    package let boot: UInt32
    package let counter: UInt64

    /// - Returns: nil if the bytes are not a datagram of this version.
    package init?(_ datagram: [UInt8]) {
        guard datagram.count > Self.overhead, datagram.count <= Self.datagramLimit,
            datagram[0] == Self.version
        else { return nil }
        func number(at offset: Int, _ count: Int) -> UInt64 {
            (0..<count).reversed().reduce(0) { $0 << 8 | UInt64(datagram[offset + $1]) }
        }
        sender = NodeTag(rawValue: number(at: 1, 8))
        boot = UInt32(number(at: 9, 4))
        counter = number(at: 13, 8)
    }
}

/// The key for datagrams in one direction between two nodes, valid for one boot of each.
package struct DatagramKey: Sendable {
    /// Produces unencrypted, unauthenticated datagrams of the same size, for simulations of very many nodes.
    package static let unprotected = DatagramKey()

    /// Nil for `unprotected`.
    private let key: [UInt8]?

    private init() { key = nil }

    /// - Parameter shared: the X25519 secret of the pair.
    package init(
        shared: [UInt8], secret: ClusterSecret, cluster: ClusterID,
        sender: NodeID, senderBoot: UInt32, receiver: NodeID, receiverBoot: UInt32
    ) {
        var boots = WireWriter(capacity: 8)
        boots.write(senderBoot)
        boots.write(receiverBoot)
        key = secret.keyedHash(
            "edgenode datagram v1", [shared, cluster.bytes, sender.bytes, receiver.bytes, boots.bytes],
            count: 32)
    }

    /// Encrypts `messages` and returns the complete datagram.
    package func seal(
        _ messages: [UInt8], sender: NodeTag, boot: UInt32, counter: UInt64, random: [UInt8]
    ) -> [UInt8] {
        var writer = WireWriter(capacity: DatagramHeader.overhead + messages.count)
        writer.write(DatagramHeader.version)
        writer.write(sender.rawValue)
        writer.write(boot)
        writer.write(counter)
        writer.write(random)
        guard let key else {
            writer.write(messages)
            writer.write([UInt8](repeating: 0, count: DatagramHeader.tagByteCount))
            return writer.bytes
        }
        let nonce = Array(writer.bytes[DatagramHeader.byteCount...])
        var sealed = [UInt8](repeating: 0, count: messages.count + DatagramHeader.tagByteCount)
        writer.bytes.withUnsafeBufferPointer { head in
            _ = crypto_aead_xchacha20poly1305_ietf_encrypt(
                &sealed, nil, messages, UInt64(messages.count), head.baseAddress,
                UInt64(DatagramHeader.byteCount), nil, nonce, key)
        }
        writer.write(sealed)
        return writer.bytes
    }

    /// Decrypts a datagram and returns its messages, or nil if authentication fails.
    package func open(_ datagram: [UInt8]) -> [UInt8]? {
        let start = DatagramHeader.byteCount + DatagramHeader.nonceByteCount
        let count = datagram.count - start
        guard count >= DatagramHeader.tagByteCount else { return nil }
        guard let key else { return Array(datagram[start...].dropLast(DatagramHeader.tagByteCount)) }
        var messages = [UInt8](repeating: 0, count: count - DatagramHeader.tagByteCount)
        let result = datagram.withUnsafeBufferPointer { bytes -> Int32 in
            guard let base = bytes.baseAddress else { return -1 }
            return crypto_aead_xchacha20poly1305_ietf_decrypt(
                &messages, nil, nil, base + start, UInt64(count), base, UInt64(DatagramHeader.byteCount),
                base + DatagramHeader.byteCount, key)
        }
        return result == 0 ? messages : nil
    }
}
