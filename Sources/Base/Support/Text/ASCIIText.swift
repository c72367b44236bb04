/// Classifies ASCII text eight bytes at a time.
package enum ASCIIText {
    /// Returns whether all bytes are allowed unescaped in a request target. That is visible ASCII except `#`,
    /// which is never sent, and the characters that are invalid in URIs and that proxies are known to
    /// interpret differently (`"`, `<`, `>`, `\`).
    package static func isTarget(_ bytes: UnsafeRawBufferPointer) -> Bool {
        none(of: bytes) { word in
            notPrintable(word) | locations(of: " ", in: word) | locations(of: "\"", in: word)
                | locations(of: "#", in: word) | locations(of: "<", in: word) | locations(of: ">", in: word)
                | locations(of: "\\", in: word)
        }
    }

    /// Returns whether the bytes need no escaping in a JSON string (RFC 8259 section 7). Non-ASCII bytes
    /// return false and are left to the caller, because some of them start a line separator.
    package static func isPlainJSON(_ bytes: UnsafeRawBufferPointer) -> Bool {
        none(of: bytes) { word in
            notPrintable(word) | locations(of: "\"", in: word) | locations(of: "\\", in: word)
        }
    }

    /// Returns whether `isOdd` is zero for every 8-byte word of `bytes`.
    @inline(__always)
    private static func none(of bytes: UnsafeRawBufferPointer, _ isOdd: (UInt64) -> UInt64) -> Bool {
        guard bytes.count >= 8 else {
            // Pad the word with a character that is always accepted.
            var word = ones &* 0x30
            withUnsafeMutableBytes(of: &word) { $0.copyMemory(from: bytes) }
            return isOdd(word) == 0
        }
        var start = 0
        while start < bytes.count {
            // The last word is aligned with the end, so it may overlap the previous one.
            let position = min(start, bytes.count - 8)
            let word = bytes.loadUnaligned(fromByteOffset: position, as: UInt64.self)
            guard isOdd(word) == 0 else { return false }
            start += 8
        }
        return true
    }

    // The zero-byte tests are from H. S. Warren, Hacker's Delight, section 6-1. They tell exactly whether a
    // word has such a byte, but not where.

    private static var ones: UInt64 { 0x0101_0101_0101_0101 }
    private static var highs: UInt64 { 0x8080_8080_8080_8080 }

    /// Returns nonzero if any byte is outside 0x20...0x7e.
    @inline(__always)
    private static func notPrintable(_ word: UInt64) -> UInt64 {
        ((word &- ones &* 0x20) & highs) | (word & highs) | locations(of: "\u{7f}", in: word)
    }

    /// Returns nonzero if any byte equals `character`.
    @inline(__always)
    private static func locations(of character: Unicode.Scalar, in word: UInt64) -> UInt64 {
        let rest = word ^ (ones &* UInt64(character.value))
        return (rest &- ones) & ~rest & highs
    }
}
