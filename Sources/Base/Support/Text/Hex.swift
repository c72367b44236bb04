/// Lowercase hexadecimal encoding, as used in digests and checksum lines.
public enum Hex {
    public static func encode(_ bytes: some Collection<UInt8>) -> String {
        let bytes = Array(bytes)
        return String(unsafeUninitializedCapacity: bytes.count * 2) { buffer in
            write(bytes, to: UnsafeMutableRawBufferPointer(buffer))
            return bytes.count * 2
        }
    }

    /// Writes two digits per byte to `target`, which must be large enough.
    public static func write(_ bytes: [UInt8], to target: UnsafeMutableRawBufferPointer) {
        precondition(target.count >= bytes.count * 2, "each byte has two digits")
        for (location, byte) in bytes.enumerated() {
            target[2 * location] = digit(byte >> 4)
            target[2 * location + 1] = digit(byte & 15)
        }
    }

    private static func digit(_ value: UInt8) -> UInt8 {
        value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "a") + value - 10
    }

    /// Decodes `text`. Returns nil if it has an odd length or any character other than `0-9a-f`.
    public static func decode(_ text: some StringProtocol) -> [UInt8]? {
        var text = String(text)
        return text.withUTF8 { decode($0[...]) }
    }

    /// Like `decode(_:)`, but takes UTF-8 bytes.
    static func decode(_ text: Slice<UnsafeBufferPointer<UInt8>>) -> [UInt8]? {
        guard text.count % 2 == 0 else { return nil }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(text.count / 2)
        var position = text.startIndex
        while position < text.endIndex {
            guard let high = value(text[position]), let low = value(text[position + 1]) else { return nil }
            bytes.append(high << 4 | low)
            position += 2
        }
        return bytes
    }

    private static func value(_ digit: UInt8) -> UInt8? {
        switch digit {
        case 0x30...0x39: digit - 0x30
        case 0x61...0x66: digit - 0x61 + 10
        default: nil
        }
    }
}
