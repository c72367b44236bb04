/// The parts of the Distinguished Encoding Rules (X.690) that keys and signatures need.
package enum DER {
    package static let (integer, bitString, octetString, objectID, sequence):
        (UInt8, UInt8, UInt8, UInt8, UInt8) = (2, 3, 4, 6, 0x30)

    package static func encode(_ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
        let length = Array(withUnsafeBytes(of: content.count.bigEndian, Array.init).drop { $0 == 0 })
        return [tag] + (content.count < 128 ? [UInt8(content.count)] : [0x80 | UInt8(length.count)] + length)
            + content
    }

    /// - Parameter magnitude: big-endian.
    package static func encode(unsigned magnitude: some Collection<UInt8>) -> [UInt8] {
        let digits = Array(magnitude.drop { $0 == 0 })
        return encode(integer, (digits.first ?? 0x80 >= 0x80 ? [0] : []) + digits)
    }
}
