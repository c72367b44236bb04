import Gossip
import Support

/// Finds a token in text that has passed through a mail, a chat or a terminal.
///
/// Any byte outside the base64url alphabet may be a line break, a quote or the `>` of a mail, so the text is read as a
/// sequence of fragments. The token is the longest run of fragments that its parser accepts.
package enum PastedToken {
    /// The prefixes of all kinds of tokens that `edgenode join` takes.
    package static let prefixes = [
        SiteToken.prefix, "edgenode-join-v1:", "edgenode-office-", "edgenode-client-",
    ]

    /// These limits bound the work for a text that has no valid token.
    private static let byteLimit = 1 << 17
    private static let attemptLimit = 2048
    private static let checksumSize = 4

    /// The bytes of the alphabet in a text, and the offsets at which its fragments end.
    private struct Fragments {
        var bytes: [UInt8] = []
        var ends: [Int] = []

        init(_ text: String) {
            for fragment in text.utf8.prefix(byteLimit).split(whereSeparator: { !isInAlphabet($0) }) {
                bytes += fragment
                ends.append(bytes.count)
            }
        }

        /// Returns the offsets that follow the occurrences of a prefix.
        func starts(after prefix: String) -> [Int] {
            let wanted = Array(prefix.utf8.filter(isInAlphabet))
            return bytes.indices.filter { bytes[$0...].starts(with: wanted) }.map { $0 + wanted.count }
        }
    }

    /// Whether the text has the prefix, even if it is broken over lines.
    package static func contains(_ prefix: String, in text: String) -> Bool {
        !Fragments(text).starts(after: prefix).isEmpty
    }

    /// Returns the first token in `text` that `parser` accepts, or nil.
    /// - Parameter parser: takes one line that begins with `prefix`.
    package static func parse<Token>(_ text: String, prefix: String, with parser: (String) -> Token?)
        -> Token?
    {
        let fragments = Fragments(text)
        var attempts = 0
        for start in fragments.starts(after: prefix) {
            for end in fragments.ends.filter({ $0 > start }).prefix(attemptLimit - attempts).reversed() {
                let body = String(decoding: fragments.bytes[start..<end], as: UTF8.self)
                if let token = parser(prefix + body) { return token }
                attempts += 1
            }
            if attempts == attemptLimit { break }
        }
        return nil
    }

    /// Returns the text of a token whose fields are followed by a checksum.
    static func checksummedText(of body: [UInt8], prefix: String) -> String {
        prefix + Base64URL.encode(withChecksum(body))
    }

    /// Returns the fields of the first such token in `text` whose checksum is right, or nil.
    static func checksummedBody(in text: String, prefix: String) -> [UInt8]? {
        parse(text, prefix: prefix) { line -> [UInt8]? in
            guard let bytes = Base64URL.decode(String(line.dropFirst(prefix.count))) else { return nil }
            let body = Array(bytes.dropLast(checksumSize))
            return withChecksum(body) == bytes ? body : nil
        }
    }

    private static func withChecksum(_ body: [UInt8]) -> [UInt8] {
        body + SHA256.hash(body).prefix(checksumSize)
    }

    /// Combines the arguments into which a shell has split a token, or a whole command with a token. A fragment would
    /// otherwise be taken for an option, or be quoted in an error.
    /// - Parameter arguments: those after the name of a command that takes only a token and options.
    /// - Returns: the arguments unchanged if they have no token. The combined one begins with a space, never a dash.
    package static func combining(arguments: [String], optionsWithValues: Set<String>) -> [String] {
        var options: [String] = []
        var fragments: [String] = []
        var rest = arguments[...]
        while let word = rest.popFirst() {
            let name = word.utf8.prefix { $0 != UInt8(ascii: "=") }
            let isLowercase = name.allSatisfy { (0x61...0x7a).contains($0) || $0 == UInt8(ascii: "-") }
            if word.hasPrefix("--") && name.count > 4 && isLowercase || word == "-h" {
                options.append(word)
                if optionsWithValues.contains(word), let value = rest.popFirst() { options.append(value) }
            } else {
                fragments.append(word)
            }
        }
        let text = fragments.joined(separator: " ")
        guard fragments.count > 1, prefixes.contains(where: { contains($0, in: text) }) else {
            return arguments
        }
        return [" " + text] + options
    }

    /// Returns a message without the tokens that it quotes.
    package static func redacting(_ message: String) -> String {
        prefixes.reduce(message) { message, prefix in
            let parts = message.split(separator: prefix, omittingEmptySubsequences: false)
            return parts.dropFirst().reduce(String(parts.first ?? "")) { result, part in
                let body = part.utf8.prefix(while: isInAlphabet).count
                // A shorter word is a name that happens to have the prefix.
                let rest =
                    body < 32
                    ? String(part) : "..." + String(decoding: part.utf8.dropFirst(body), as: UTF8.self)
                return result + prefix + rest
            }
        }
    }

    private static func isInAlphabet(_ byte: UInt8) -> Bool {
        ASCII.isAlphanumeric(byte) || byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_")
    }
}
