/// Percent-encoding of URL paths (RFC 3986, section 2.1).
package enum PercentEncoding {
    private static let digits = Array("0123456789ABCDEF".utf8)

    /// Decodes `text`. Returns nil if a `%` is not followed by two hexadecimal digits.
    package static func decode(_ text: some StringProtocol) -> [UInt8]? {
        var text = String(text)
        return text.withUTF8 { decode($0) }
    }

    private static func decode(_ text: UnsafeBufferPointer<UInt8>) -> [UInt8]? {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count)
        var iterator = text.makeIterator()
        while let byte = iterator.next() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte)
                continue
            }
            guard let high = iterator.next().flatMap(ASCII.hexValue),
                let low = iterator.next().flatMap(ASCII.hexValue)
            else { return nil }
            bytes.append(high << 4 | low)
        }
        return bytes
    }

    /// Escapes `path` as the go command escapes a request path: everything except letters, digits,
    /// `-._~$&+=:@` and the slash.
    package static func encodePath(_ path: String) -> String {
        encode(path, where: mustEscape)
    }

    /// Escapes `text` as a query value: everything except letters, digits and `-._~`.
    package static func encodeQuery(_ text: String) -> String {
        encode(text) { !ASCII.isNameByte($0) && $0 != UInt8(ascii: "~") }
    }

    /// Escapes the bytes for which `mustEscape` is true. It must be true for all bytes outside ASCII.
    package static func encode(_ text: String, where mustEscape: (UInt8) -> Bool) -> String {
        guard text.utf8.contains(where: mustEscape) else { return text }
        var encoded: [UInt8] = []
        encoded.reserveCapacity(text.utf8.count + 16)
        for byte in text.utf8 {
            if mustEscape(byte) {
                encoded += [UInt8(ascii: "%"), digits[Int(byte >> 4)], digits[Int(byte & 15)]]
            } else {
                encoded.append(byte)
            }
        }
        return String(decoding: encoded, as: UTF8.self)
    }

    private static func mustEscape(_ byte: UInt8) -> Bool {
        if ASCII.isAlphanumeric(byte) { return false }
        switch byte {
        case UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"), UInt8(ascii: "~"), UInt8(ascii: "$"),
            UInt8(ascii: "&"), UInt8(ascii: "+"), UInt8(ascii: "="), UInt8(ascii: ":"), UInt8(ascii: "@"),
            UInt8(ascii: "/"):
            return false
        default: return true
        }
    }
}
