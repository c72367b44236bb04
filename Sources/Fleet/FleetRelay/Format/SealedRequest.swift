import Gossip
import PeerExchange
import Support

/// A request of an enrolled node that only its head office can read (Sources/Fleet/wire-formats.md).
package struct SealedRequest: Sendable, Equatable {
    package enum Method: UInt8, Sendable { case get, post, put }

    /// The largest body is a receipt of 1 MiB.
    package static let byteLimit = (1 << 20) + (64 << 10)

    private static let version: UInt8 = 1
    private static let recipientLimit = 64
    private static let keyLength = 32

    package var method = Method.get
    package var path: String
    package var query: String?
    /// The node's bearer token.
    package var login: String
    package var body: [UInt8] = []

    package init(path: String, login: String) {
        self.path = path
        self.login = login
    }

    /// Encrypts the request so that each of the head office's nodes can open it.
    /// - Returns: the request's bytes, and the secret from which the key of its response is derived.
    package func sealed(for recipients: [NodeID]) throws -> (bytes: [UInt8], secret: [UInt8]) {
        let ephemeral = try NodeKey.generate()
        let secret = Blake2b.random(Self.keyLength)
        let slots = recipients.prefix(Self.recipientLimit).compactMap { recipient -> [UInt8]? in
            guard let shared = ephemeral.sharedSecret(with: recipient) else { return nil }
            var cipher = Self.slotCipher(shared, sender: ephemeral.id, recipient: recipient)
            return cipher.seal(secret)
        }
        var writer = WireWriter()
        writer.write(Self.version)
        writer.write(ephemeral.id.bytes)
        writer.writeNumber(slots.count)
        writer.write(slots.joined())
        var cipher = Self.contentCipher(secret)
        return (writer.bytes + cipher.seal(encoded), secret)
    }

    /// Returns nil if the request was not sealed for this node.
    /// - Throws: if it is malformed or was changed on the way.
    package static func open(_ bytes: [UInt8], with key: NodeKey) throws(WireError) -> (
        request: SealedRequest, secret: [UInt8]
    )? {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == version else { return nil }
        guard let sender = NodeID(bytes: Array(try reader.readBytes(NodeID.byteCount))),
            let shared = key.sharedSecret(with: sender)
        else { throw .malformed("its key is invalid") }
        var secret: [UInt8]?
        let slotCount = try reader.readCount(limit: recipientLimit)
        let slotLength = keyLength + SealingKey.overhead
        for _ in 0..<slotCount {
            let slot = Array(try reader.readBytes(slotLength))
            var cipher = slotCipher(shared, sender: sender, recipient: key.id)
            secret = secret ?? cipher.open(slot)
        }
        guard let secret else { return nil }
        var cipher = contentCipher(secret)
        guard let plaintext = cipher.open(Array(try reader.readBytes(reader.remaining))) else {
            throw .malformed("it was changed on the way")
        }
        return (try SealedRequest(parsing: plaintext), secret)
    }

    private static func slotCipher(_ shared: [UInt8], sender: NodeID, recipient: NodeID) -> SealingKey {
        let context = Array("edgenode-relay-slot-v1\n".utf8) + sender.bytes + recipient.bytes
        return SealingKey(Blake2b.hash(context, key: shared, count: keyLength))
    }

    private static func contentCipher(_ secret: [UInt8]) -> SealingKey {
        SealingKey(Blake2b.hash(Array("edgenode-relay-request-v1\n".utf8), key: secret, count: keyLength))
    }

    private var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(method.rawValue)
        writer.writeText(path)
        writer.writeText(query ?? "")
        writer.writeText(login)
        writer.writeBlock(body)
        return writer.bytes
    }

    /// Parses the plaintext.
    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        guard let method = Method(rawValue: try reader.read(UInt8.self)) else {
            throw .malformed("its method is unknown")
        }
        self.method = method
        path = try Self.readVisibleText(from: &reader, limit: 256)
        let query = try Self.readVisibleText(from: &reader, limit: 32 << 10)
        self.query = query.isEmpty ? nil : query
        login = try Self.readVisibleText(from: &reader, limit: 256)
        body = Array(try reader.readBlock(limit: Self.byteLimit))
    }

    /// Responders expect the characters that the HTTP parser admits.
    private static func readVisibleText(from reader: inout WireReader, limit: Int) throws(WireError) -> String
    {
        let text = try reader.readText(limit: limit)
        guard text.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw .malformed("it has an invalid character")
        }
        return text
    }
}
