/// Encodes values into a message between nodes. See Sources/Gossip/wire-formats.md.
package struct WireWriter: Sendable {
    package private(set) var bytes: [UInt8] = []

    package init(capacity: Int = 0) { bytes.reserveCapacity(capacity) }

    package var count: Int { bytes.count }

    /// Writes a fixed-width integer in little-endian order.
    package mutating func write<Number: FixedWidthInteger>(_ value: Number) {
        withUnsafeBytes(of: value.littleEndian) { bytes.append(contentsOf: $0) }
    }

    /// Writes raw bytes without a length prefix.
    package mutating func write(_ raw: some Sequence<UInt8>) { bytes.append(contentsOf: raw) }

    /// Writes an unsigned LEB128 in its shortest form.
    package mutating func writeNumber(_ value: UInt64) { Varint.append(value, to: &bytes) }

    package mutating func writeNumber(_ value: Int) { writeNumber(UInt64(value)) }

    /// Writes a length-prefixed byte string.
    package mutating func writeBlock(_ raw: some Collection<UInt8>) {
        writeNumber(raw.count)
        bytes.append(contentsOf: raw)
    }

    package mutating func writeText(_ text: String) { writeBlock(text.utf8) }
}
