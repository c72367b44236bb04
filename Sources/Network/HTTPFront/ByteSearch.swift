import Glibc

/// Byte searches and comparisons that use the C library's vectorized functions.
enum ByteSearch {
    /// Returns the index of the first `byte` at or after `start`.
    @inline(__always)
    static func first(_ byte: UInt8, in bytes: UnsafeRawBufferPointer, from start: Int = 0) -> Int? {
        guard start < bytes.count, let base = bytes.baseAddress else { return nil }
        guard let found = memchr(base + start, Int32(byte), bytes.count - start) else { return nil }
        return UnsafeRawPointer(found) - base
    }

    /// Returns whether `bytes` equal the ASCII string `text`.
    @inline(__always)
    static func equal(_ bytes: UnsafeRawBufferPointer, _ text: StaticString) -> Bool {
        bytes.count == text.utf8CodeUnitCount && starts(bytes, with: text)
    }

    /// Returns whether `bytes` start with the ASCII string `text`.
    @inline(__always)
    static func starts(_ bytes: UnsafeRawBufferPointer, with text: StaticString) -> Bool {
        guard let base = bytes.baseAddress, bytes.count >= text.utf8CodeUnitCount else { return false }
        return memcmp(base, text.utf8Start, text.utf8CodeUnitCount) == 0
    }

    /// Returns whether `bytes` equal `other`.
    @inline(__always)
    static func equal(_ bytes: UnsafeRawBufferPointer, _ other: [UInt8]) -> Bool {
        guard let base = bytes.baseAddress, bytes.count == other.count else {
            return bytes.count == other.count
        }
        return other.withUnsafeBytes { $0.baseAddress.map { memcmp($0, base, bytes.count) == 0 } ?? true }
    }

    /// A fast hash for short-lived tables. It has no secret key, so a client can predict it.
    @inline(__always)
    static func hash(_ bytes: UnsafeRawBufferPointer, seed: UInt64 = 0) -> UInt64 {
        // 2^64 divided by the golden ratio (D. E. Knuth, The Art of Computer Programming, section 6.4).
        let factor: UInt64 = 0x9e37_79b9_7f4a_7c15
        var hash = seed ^ UInt64(bytes.count)
        var start = 0
        while start + 8 <= bytes.count {
            hash = (hash ^ bytes.loadUnaligned(fromByteOffset: start, as: UInt64.self)) &* factor
            hash ^= hash >> 32
            start += 8
        }
        for byte in bytes[start...] { hash = (hash ^ UInt64(byte)) &* factor }
        return hash ^ hash >> 32
    }

    /// Returns the offset of `line`, which includes its line ending, in an HTTP head, or nil if it does not
    /// occur.
    static func line(_ line: [UInt8], in head: UnsafeRawBufferPointer) -> Int? {
        var start = 0
        while let end = first(UInt8(ascii: "\n"), in: head, from: start), end > start + 1 {
            if equal(UnsafeRawBufferPointer(rebasing: head[start...end]), line) { return start }
            start = end + 1
        }
        return nil
    }

    /// Whether `bytes` begin with `prefix`.
    @inline(__always)
    static func starts(_ bytes: UnsafeRawBufferPointer, with prefix: [UInt8]) -> Bool {
        guard let base = bytes.baseAddress, bytes.count >= prefix.count else { return false }
        return prefix.withUnsafeBytes { memcmp(base, $0.baseAddress!, $0.count) == 0 }
    }
}
