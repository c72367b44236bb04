import Support

/// Removes secrets from text that leaves the node. Messages contain none by design, but they quote URLs, and the errors
/// of upstreams and programs.
package struct SecretRedactor: Sendable {
    private static let replacement = Array("[redacted]".utf8)
    /// A shorter secret would match ordinary words.
    private static let shortestSecret = 6
    /// The beginnings of this program's tokens and keys, of webhook secrets, and of JSON web tokens.
    private static let tokenPrefixes = ["edgenode_", "edgenode-", "whsec_", "eyJ"].map { Array($0.utf8) }
    private static let shortestToken = 40
    private static let secretNames = [
        "token", "password", "passwd", "secret", "signature", "sig", "credential", "apikey", "api_key",
    ]
    .map { Array($0.utf8) }
    private static let secretHeaders = ["authorization", "cookie"].map { Array($0.utf8) }
    private static let schemes = ["bearer", "basic"].map { Array($0.utf8) }

    private let secrets: [[UInt8]]

    /// - Parameter secrets: values to remove wherever they occur, in addition to everything that looks like a secret.
    package init(secrets: some Sequence<String>) {
        self.secrets = Set(secrets).map { Array($0.utf8) }.filter { $0.count >= Self.shortestSecret }
    }

    package func redact(_ text: String) -> String {
        let bytes = Array(text.utf8)
        var ranges = secrets.flatMap { bytes.ranges(of: $0) }
        var start = 0
        while start < bytes.count {
            let word = bytes[start...].prefix(while: Self.isWordByte)
            if !word.isEmpty, let range = Self.secret(atOrAfter: word, in: bytes) { ranges.append(range) }
            start = word.endIndex + 1
        }
        guard !ranges.isEmpty else { return text }
        var (result, copied) = ([UInt8](), 0)
        for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) where !range.isEmpty {
            if range.lowerBound >= copied { result += bytes[copied..<range.lowerBound] + Self.replacement }
            copied = max(copied, range.upperBound)
        }
        return String(decoding: result + bytes[copied...], as: UTF8.self)
    }

    /// Returns the range of the word if it is a token, or that of the secret that it introduces.
    private static func secret(atOrAfter word: ArraySlice<UInt8>, in bytes: [UInt8]) -> Range<Int>? {
        if word.count >= shortestToken, tokenPrefixes.contains(where: { word.starts(with: $0) }) {
            return word.indices
        }
        let rest = bytes[word.endIndex...]
        if rest.starts(with: "://".utf8) {
            let authority = rest.dropFirst(3).prefix { !" /\"".utf8.contains($0) }
            return authority.lastIndex(of: UInt8(ascii: "@")).map { authority.startIndex..<$0 }
        }
        let name = word.map { (0x41...0x5a).contains($0) ? $0 + 0x20 : $0 }
        let separator = rest.prefix { " =:\"\\".utf8.contains($0) }
        let value = bytes[separator.endIndex...]
        let isAssigned = separator.contains(UInt8(ascii: "=")) || separator.contains(UInt8(ascii: ":"))
        func isOne(of names: [[UInt8]]) -> Bool { names.contains { name.suffix($0.count).elementsEqual($0) } }
        if isAssigned, isOne(of: secretHeaders) { return value.prefix { $0 != UInt8(ascii: "\"") }.indices }
        // In prose, a colon introduces an explanation, as in "invalid token: it has expired".
        let first = value.prefix(while: isWordByte)
        let isExplanation =
            separator.elementsEqual(": ".utf8) && (first.count < 7 || !first.contains(where: ASCII.isDigit))
        if isAssigned, !isExplanation, isOne(of: secretNames) {
            let ends = separator.last == UInt8(ascii: "\"") ? "\"" : " &\""
            return value.prefix { !ends.utf8.contains($0) }.indices
        }
        guard schemes.contains(name), separator.elementsEqual(" ".utf8) else { return nil }
        let credential = value.prefix { isWordByte($0) || "+/~".utf8.contains($0) }
        let isProse =
            credential.count < 20 && credential.allSatisfy { (0x61...0x7a).contains($0) || $0 == 0x2e }
        return isProse ? nil : credential.indices
    }

    private static func isWordByte(_ byte: UInt8) -> Bool {
        ASCII.isAlphanumeric(byte) || byte == UInt8(ascii: "_") || byte == UInt8(ascii: "-")
            || byte == UInt8(ascii: ".")
    }
}
