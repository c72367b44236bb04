import Support

/// An error in decoding a recipe, thrown by every decoder in this directory.
package enum RecipeError: Error, Equatable, CustomStringConvertible {
    case truncated(at: Int)
    case notARecipe
    /// Written by a newer edgenode.
    case newerVersion(found: UInt8, supported: UInt8)
    case unknownSegment(kind: UInt8)
    case unknownChunkNaming(UInt8)
    case unknownEncoder(UInt8, level: UInt8)
    case malformed(String)
    case checksum

    package var description: String {
        switch self {
        case .truncated(let offset): "the chunk list for rebuilding the blob is truncated at byte \(offset)"
        case .notARecipe: "the chunk list for rebuilding the blob has an invalid header (no magic number)"
        case .newerVersion(let found, let supported):
            "the chunk list for rebuilding the blob has format \(found), but this version reads up to \(supported): upgrade edgenode"
        case .unknownSegment(let kind):
            "the chunk list for rebuilding the blob has an unknown entry type (\(kind)): use the edgenode version that wrote it"
        case .unknownChunkNaming(let code):
            "the chunk list for rebuilding the blob has an unknown chunk ID format (\(code)): use the edgenode version that wrote it"
        case .unknownEncoder(let code, let level):
            "rebuilding the blob needs an unknown compressor (\(code), level \(level)): use the edgenode version that deduplicated it"
        case .malformed(let what): "the chunk list for rebuilding the blob is malformed: \(what)"
        case .checksum: "the chunk list for rebuilding the blob is corrupt: checksum mismatch"
        }
    }
}

/// A cursor over untrusted bytes. It never reads past the end and never allocates more than the input
/// contains.
struct BoundedReader {
    let bytes: ArraySlice<UInt8>
    private(set) var position: Int

    init(_ bytes: ArraySlice<UInt8>) {
        self.bytes = bytes
        position = bytes.startIndex
    }

    var remaining: Int { bytes.endIndex - position }

    mutating func byte() throws(RecipeError) -> UInt8 {
        guard position < bytes.endIndex else { throw .truncated(at: position) }
        defer { position += 1 }
        return bytes[position]
    }

    mutating func readBytes(_ count: Int) throws(RecipeError) -> ArraySlice<UInt8> {
        guard count >= 0, count <= remaining else { throw .truncated(at: position) }
        defer { position += count }
        return bytes[position..<position + count]
    }

    /// Unsigned LEB128 of at most 63 bits, in its shortest form.
    mutating func varint() throws(RecipeError) -> Int64 {
        do { return Int64(try Varint.read(from: bytes, at: &position, bits: 63)) } catch {
            switch error {
            case .truncated: throw .truncated(at: position)
            case .overflow: throw .malformed("a variable-length integer overflows 63 bits")
            case .notShortest: throw .malformed("a variable-length integer is padded with extra bytes")
            }
        }
    }

    /// Reads the count of the items that follow, each of which takes at least `bytesEach` bytes.
    mutating func count(bytesEach: Int, of what: String) throws(RecipeError) -> Int {
        let count = try varint()
        guard count <= Int64(remaining / bytesEach) else {
            throw .malformed("it declares \(count) \(what), more than its size allows")
        }
        return Int(count)
    }

    /// Reads a number that must be within `range`.
    mutating func varint(in range: ClosedRange<Int64>, _ what: String) throws(RecipeError) -> Int64 {
        let value = try varint()
        guard range.contains(value) else {
            throw .malformed(
                "the value stored for \(what) is \(value), but the format allows only "
                    + "\(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    /// Reads a signed number whose sign is the lowest bit.
    mutating func signedVarint() throws(RecipeError) -> Int64 {
        let value = try varint()
        return value & 1 == 0 ? value >> 1 : ~(value >> 1)
    }

    mutating func uint32() throws(RecipeError) -> UInt32 {
        LittleEndian.uint32(try readBytes(4), at: 0)
    }
}

extension [UInt8] {
    /// Appends `value`, which must not be negative, as unsigned LEB128.
    mutating func append(varint value: Int64) { Varint.append(UInt64(value), to: &self) }

    /// Appends `value`, its sign as the lowest bit.
    mutating func append(signedVarint value: Int64) {
        append(varint: value < 0 ? ~value << 1 | 1 : value << 1)
    }

}
