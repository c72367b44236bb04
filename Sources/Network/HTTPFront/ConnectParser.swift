import Support

/// Reads the head of a CONNECT request (RFC 9110 section 9.3.6), and no byte of the tunnel that follows it.
/// Of the header lines, only `Proxy-Authorization` is read.
package struct ConnectParser: Sendable {
    package enum Outcome: Equatable {
        case incomplete
        case malformed
        /// `host:port` in lower case.
        case complete(authority: String)
    }

    static let prefix = Array("CONNECT ".utf8)
    /// The maximum size of the head in bytes.
    static let limit = 4 << 10

    private var head: [UInt8] = []

    package init() {}

    /// Appends bytes up to the end of the head.
    /// - Returns: The state of the head, and how many of the bytes belong to it.
    package mutating func append(_ bytes: some Sequence<UInt8>) -> (outcome: Outcome, consumed: Int) {
        var consumed = 0
        for byte in bytes {
            head.append(byte)
            consumed += 1
            guard head.count <= Self.limit else { return (.malformed, consumed) }
            guard byte == UInt8(ascii: "\n") else { continue }
            guard head.suffix(2).first == UInt8(ascii: "\r") else { return (.malformed, consumed) }
            if head.suffix(4).elementsEqual("\r\n\r\n".utf8) { return (parseRequestLine(), consumed) }
        }
        return (.incomplete, consumed)
    }

    /// The token of `Proxy-Authorization: Bearer TOKEN`, if the head has that line.
    var bearerToken: String? {
        let prefix = "proxy-authorization: bearer ".utf8
        let lines = head.split { $0 == UInt8(ascii: "\r") || $0 == UInt8(ascii: "\n") }
        let line = lines.first { $0.lazy.map(ASCII.lowercased).starts(with: prefix) }
        return line.map { String(decoding: $0.dropFirst(prefix.count), as: UTF8.self) }
    }

    private func parseRequestLine() -> Outcome {
        let words = head.prefix { $0 != UInt8(ascii: "\r") }
            .split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
        guard head.starts(with: Self.prefix), words.count == 3,
            ["HTTP/1.1", "HTTP/1.0"].contains(String(decoding: words[2], as: UTF8.self)),
            words[1].contains(UInt8(ascii: ":")),
            words[1].allSatisfy({ ASCII.isAlphanumeric($0) || "-._:[]".utf8.contains($0) })
        else { return .malformed }
        return .complete(authority: String(decoding: words[1], as: UTF8.self).lowercased())
    }
}
