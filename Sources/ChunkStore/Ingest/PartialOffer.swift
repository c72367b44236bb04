import Deflate
import Support

/// The bytes of a partial that peers may read, with the checksums that they had on arrival, and the format of
/// the file that records them (Sources/ChunkStore/store-format.md).
package struct PartialOffer: Sendable, Equatable {
    /// The name under which the blob was downloaded, and its visibility under that name.
    package struct Label: Sendable, Equatable {
        package let name: ReferenceName
        package let access: Visibility

        package init(_ name: ReferenceName, _ access: Visibility) {
            (self.name, self.access) = (name, access)
        }
    }

    /// A run of bytes within one block, and its CRC-32.
    struct Extent: Sendable, Equatable {
        var range: Range<Int64>
        var checksum: UInt32

        func matches(_ bytes: [UInt8], at start: Int64) -> Bool {
            let part = Int(range.lowerBound - start)..<Int(range.upperBound - start)
            guard part.upperBound <= bytes.count else { return false }
            return bytes[part].withUnsafeBytes { CRC32.update(0, $0) } == checksum
        }
    }

    /// The unit in which bytes are verified and withdrawn.
    static let blockLength: Int64 = 256 << 10
    private static let magic = Array("ENPO".utf8)
    private static let formatVersion: UInt8 = 1
    private static let (labelType, extentType): (UInt8, UInt8) = (1, 2)

    package let expected: Digest
    package let size: Int64
    package internal(set) var label: Label
    /// The extents by the number of their block. They overlap where bytes were written again after a crash.
    private var blocks: [Int64: [Extent]] = [:]

    init(_ expected: Digest, size: Int64, _ label: Label) {
        (self.expected, self.size, self.label) = (expected, size, label)
    }

    private var extents: [Extent] { blocks.sorted { $0.key < $1.key }.flatMap(\.value) }

    /// The offered byte ranges, in order.
    package var ranges: [Range<Int64>] { PresenceMap(extents.map(\.range)).ranges }

    var isEmpty: Bool { blocks.isEmpty }

    static func block(at offset: Int64) -> Range<Int64> {
        let start = offset / blockLength * blockLength
        return start..<start + blockLength
    }

    mutating func add(_ extent: Extent) {
        blocks[extent.range.lowerBound / Self.blockLength, default: []].append(extent)
    }

    mutating func removeBlock(at offset: Int64) { blocks[offset / Self.blockLength] = nil }

    /// Returns the extents that verify a range, or nil if a part of it is not offered.
    func extents(covering range: Range<Int64>) -> [Extent]? {
        guard !range.isEmpty else { return nil }
        let numbers = range.lowerBound / Self.blockLength...(range.upperBound - 1) / Self.blockLength
        let found = numbers.flatMap { blocks[$0] ?? [] }.filter { $0.range.overlaps(range) }
        return PresenceMap(found.map(\.range)).contains(range) ? found : nil
    }

    // MARK: the file

    var encoded: [UInt8] {
        Self.header(expected, size: size) + Self.record(label) + extents.flatMap(Self.record)
    }

    private static func header(_ expected: Digest, size: Int64) -> [UInt8] {
        sealed(
            magic + [formatVersion, expected.algorithm.code, 0, 0] + expected.bytes + size.littleEndianBytes)
    }

    private static func record(_ label: Label) -> [UInt8] {
        let name = Array(label.name.text.utf8)
        return sealed(
            [labelType, label.access == .public ? 1 : 0] + UInt32(name.count).littleEndianBytes + name)
    }

    static func record(_ extent: Extent) -> [UInt8] {
        sealed(
            [extentType] + extent.range.lowerBound.littleEndianBytes
                + UInt32(extent.range.length).littleEndianBytes + extent.checksum.littleEndianBytes)
    }

    private static func sealed(_ body: [UInt8]) -> [UInt8] { body + CRC32C.of(body).littleEndianBytes }

    /// Removes a record of `length` bytes and its CRC, and returns the record if it is intact.
    private static func take(_ length: Int, from bytes: inout ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        let body = bytes.prefix(length)
        guard bytes.count >= length + 4, UInt32(littleEndian: bytes, at: length) == CRC32C.of(body) else {
            return nil
        }
        bytes = bytes.dropFirst(length + 4)
        return body
    }

    /// Reads a file up to its first damaged record.
    /// - Returns: nil unless it describes this blob and has an intact label.
    static func decode(_ bytes: [UInt8], of expected: Digest, size: Int64) -> PartialOffer? {
        let header = header(expected, size: size)
        var rest = bytes.dropFirst(header.count)
        guard bytes.starts(with: header), rest.count >= 6, rest.first == labelType,
            let label = take(6 + Int(UInt32(littleEndian: rest, at: 2)), from: &rest),
            let name = try? ReferenceName(String(decoding: label.dropFirst(6), as: UTF8.self))
        else { return nil }
        var offer = PartialOffer(
            expected, size: size, Label(name, label.dropFirst().first == 1 ? .public : .private))
        while rest.first == extentType, let record = take(17, from: &rest) {
            let start = Int64(littleEndian: record, at: 1)
            let length = Int64(UInt32(littleEndian: record, at: 9))
            guard (0..<size).contains(start), length > 0,
                length <= min(size - start, blockLength - start % blockLength)
            else { break }
            offer.add(Extent(range: start..<start + length, checksum: UInt32(littleEndian: record, at: 13)))
        }
        return offer
    }
}
