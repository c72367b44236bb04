import Support

/// The key with which the requests to one endpoint are signed, as in the Standard Webhooks specification.
package struct WebhookSecret: Sendable, Equatable, CustomStringConvertible {
    package enum Invalid: Error, CustomStringConvertible {
        case encoding
        case tooShort

        package var description: String {
            switch self {
            case .encoding: "the text after \(WebhookSecret.prefix) is not valid Base64"
            case .tooShort: "the secret has fewer than \(WebhookSecret.minimumLength) bytes"
            }
        }
    }

    private static let prefix = "whsec_"
    private static let minimumLength = 16
    /// The block size of SHA-256, in bytes.
    private static let blockSize = 64

    private let key: [UInt8]

    /// - Parameter text: `whsec_` and the key in Base64, or else the key itself.
    package init(parsing text: String) throws(Invalid) {
        let key =
            text.hasPrefix(Self.prefix) ? Base64.decode(text.dropFirst(Self.prefix.count)) : Array(text.utf8)
        guard let key else { throw .encoding }
        guard key.count >= Self.minimumLength else { throw .tooShort }
        self.key = key
    }

    package var description: String { "<secret>" }

    /// Returns the value of the header `webhook-signature`, which is an HMAC-SHA256 (RFC 2104).
    /// - Parameter timestamp: in seconds since 1970.
    func signature(of message: WebhookMessage, timestamp: Int64) -> String {
        var block = key.count > Self.blockSize ? SHA256.hash(key) : key
        block += [UInt8](repeating: 0, count: Self.blockSize - block.count)
        let signed = Array("\(message.id).\(timestamp).".utf8) + message.body
        let inner = SHA256.hash(block.map { $0 ^ 0x36 } + signed)
        return "v1," + Base64.encode(SHA256.hash(block.map { $0 ^ 0x5c } + inner))
    }
}
