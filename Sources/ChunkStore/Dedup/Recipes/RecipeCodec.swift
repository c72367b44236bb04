import CLZ4
import Deflate
import Support

/// The binary encoding of a recipe (Sources/ChunkStore/store-format.md). Version 2 is used for a compressed layer, version
/// 3 for a layer with inner streams, and version 1 otherwise.
extension Recipe {
    /// The latest supported version.
    package static let version: UInt8 = 3
    private static let plainVersion: UInt8 = 1
    package static let layerVersion: UInt8 = 2
    static let magic: [UInt8] = Array("eRcp".utf8)
    /// The maximum uncompressed length of the body, in bytes.
    static let maximumBodyLength: Int64 = 64 << 20
    /// The same limit for a recipe from a peer, which allows tens of thousands of entries.
    static let travellingBodyLength: Int64 = 4 << 20
    static let checksumLength = 8

    /// The version used for encoding: the earliest one that can represent this recipe.
    package var version: UInt8 {
        guard let compression else { return Self.plainVersion }
        return compression.inner.isEmpty ? Self.layerVersion : Self.version
    }

    /// - Precondition: all chunks are named in the same way.
    package func encoded() -> [UInt8] {
        var bytes = Self.magic
        bytes.append(version)
        bytes.append(contentsOf: blob.key)
        bytes.append(varint: size)
        let body = encodedBody()
        bytes.append(varint: Int64(body.count))
        // A layer's recipe consists mostly of tar headers, which deflate compresses much better than LZ4.
        let packed = compression == nil ? LZ4Block.pack(body) : DeflateBlock().pack(body)
        bytes.append(varint: Int64(packed?.count ?? 0))
        bytes.append(contentsOf: packed ?? body)
        bytes.append(contentsOf: Digest(.sha256, of: bytes).bytes.prefix(Self.checksumLength))
        return bytes
    }

    /// - Throws: `RecipeError`. No allocation exceeds the declared, bounded body length.
    /// - Parameter expected: the blob that a recipe from a peer must describe. Stricter limits apply to such
    ///   a recipe.
    package init(decoding bytes: [UInt8], of expected: (blob: Digest, size: Int64)? = nil) throws(RecipeError)
    {
        guard bytes.starts(with: Self.magic) else { throw .notARecipe }
        guard bytes.count > Self.magic.count else { throw .truncated(at: bytes.count) }
        // Check the version first: a later version may change even the layout of the checksum.
        let version = bytes[Self.magic.count]
        guard (Self.plainVersion...Self.version).contains(version) else {
            throw .newerVersion(found: version, supported: Self.version)
        }
        guard bytes.count >= Self.magic.count + 1 + Self.checksumLength else {
            throw .truncated(at: bytes.count)
        }
        let end = bytes.count - Self.checksumLength
        guard Digest(.sha256, of: bytes[..<end]).bytes.starts(with: bytes[end...]) else { throw .checksum }
        var reader = BoundedReader(bytes[(Self.magic.count + 1)..<end])
        let blob = try Self.digest(from: &reader)
        let size = try reader.varint(in: 0...Recipe.maximumSize, "the blob's size")
        if let expected, blob != expected.blob || size != expected.size {
            throw .malformed("it belongs to another blob")
        }
        let isTight = expected != nil && version == Self.plainVersion
        let longest = isTight ? Self.travellingBodyLength : Self.maximumBodyLength
        let bodyLength = Int(try reader.varint(in: 0...longest, "the body's length"))
        let packedLength = Int(try reader.varint(in: 0...Self.maximumBodyLength, "the compressed length"))
        let body: [UInt8]
        if packedLength == 0 {
            body = Array(try reader.readBytes(bodyLength))
        } else {
            let packed = try reader.readBytes(packedLength)
            let unpacked =
                version == Self.plainVersion
                ? LZ4Block.unpack(packed, length: bodyLength)
                : packed.withUnsafeBytes { DeflateBlock.unpack($0, length: bodyLength) }
            guard let unpacked else {
                throw .malformed("its body does not decompress to \(bodyLength) bytes")
            }
            body = unpacked
        }
        guard reader.remaining == 0 else { throw .malformed("\(reader.remaining) bytes follow its body") }
        var bodyReader = BoundedReader(body[...])
        let chunks = try ChunkTableCodec.decode(from: &bodyReader, allowsNumbers: expected == nil)
        let entries = try ZipHeadersCodec.decode(from: &bodyReader)
        // Adjacent segments of the same kind are always merged, which bounds their number.
        let mostSegments = expected == nil ? .max : 2 * (chunks.count + entries.count) + 3
        let segments = try Self.segments(from: &bodyReader, atMost: mostSegments)
        let most = expected.map { GzipSource.mostGrown($0.size) }
        var compression =
            version == Self.plainVersion
            ? nil : try CompressionParametersCodec.decode(from: &bodyReader, atMost: most)
        if version > Self.layerVersion {
            compression?.inner = try CompressionParametersCodec.decodeInner(from: &bodyReader, atMost: most)
        }
        guard bodyReader.remaining == 0 else {
            throw .malformed("\(bodyReader.remaining) bytes follow its segments")
        }
        try self.init(
            blob: blob, size: size, chunks: chunks, entries: entries, segments: segments,
            compression: compression)
    }

    private static func digest(from reader: inout BoundedReader) throws(RecipeError) -> Digest {
        let code = try reader.byte()
        guard let algorithm = DigestAlgorithm(code: code) else {
            throw .malformed("unknown digest algorithm \(code)")
        }
        let hash = Array(try reader.readBytes(algorithm.byteCount))
        do { return try Digest(algorithm, bytes: hash) } catch { throw .malformed("\(error)") }
    }

    private func encodedBody() -> [UInt8] {
        var body: [UInt8] = []
        ChunkTableCodec.encode(chunks, into: &body)
        ZipHeadersCodec.encode(entries, into: &body)
        body.append(varint: Int64(segments.count))
        for segment in segments {
            switch segment {
            case .stored(let bytes):
                body.append(SegmentKind.stored.rawValue)
                body.append(varint: Int64(bytes.count))
                body.append(contentsOf: bytes)
            case .chunks(let count):
                body.append(SegmentKind.chunks.rawValue)
                body.append(varint: Int64(count))
            case .zipEntries(let count):
                body.append(SegmentKind.zipEntries.rawValue)
                body.append(varint: Int64(count))
            case .zipDirectory: body.append(SegmentKind.zipDirectory.rawValue)
            }
        }
        if let compression {
            CompressionParametersCodec.encode(compression, into: &body)
            if !compression.inner.isEmpty {
                CompressionParametersCodec.encode(compression.inner, into: &body)
            }
        }
        return body
    }

    private static func segments(
        from reader: inout BoundedReader, atMost most: Int
    ) throws(RecipeError) -> [Segment] {
        let count = try reader.count(bytesEach: 1, of: "segments")
        guard count <= most else { throw .malformed("it declares \(count) parts, but the limit is \(most)") }
        var segments: [Segment] = []
        segments.reserveCapacity(count)
        for _ in 0..<count {
            let code = try reader.byte()
            guard let kind = SegmentKind(rawValue: code) else { throw .unknownSegment(kind: code) }
            switch kind {
            case .stored:
                let length = try reader.count(bytesEach: 1, of: "stored bytes")
                segments.append(.stored(Array(try reader.readBytes(length))))
            case .chunks:
                segments.append(
                    .chunks(count: Int(try reader.varint(in: 1...Int64(Int32.max), "a chunk run"))))
            case .zipEntries:
                let count = try reader.varint(in: 1...0xffff, "a run of zip entries")
                segments.append(.zipEntries(count: Int(count)))
            case .zipDirectory: segments.append(.zipDirectory)
            }
        }
        return segments
    }
}

/// The segment kinds of version 1. Future kinds get new codes.
enum SegmentKind: UInt8 {
    case stored = 1
    case chunks = 2
    case zipEntries = 3
    case zipDirectory = 4
}

/// LZ4's block format, with the uncompressed length stored separately.
enum LZ4Block {
    /// Returns the compressed bytes, or nil if compression saves less than a tenth.
    static func pack(_ bytes: [UInt8]) -> [UInt8]? {
        guard bytes.count > 16, bytes.count <= Int(Recipe.maximumBodyLength) else { return nil }
        let room = bytes.count - bytes.count / 10
        var failed = false
        let packed = [UInt8](unsafeUninitializedCapacity: room) { buffer, count in
            let written = bytes.withUnsafeBytes { source in
                LZ4_compress_HC(
                    source.bindMemory(to: CChar.self).baseAddress,
                    UnsafeMutableRawPointer(buffer.baseAddress)?.assumingMemoryBound(to: CChar.self),
                    CInt(source.count), CInt(room), LZ4HC_CLEVEL_MAX)
            }
            failed = written <= 0
            count = max(0, Int(written))
        }
        return failed ? nil : packed
    }

    /// Returns the decompressed bytes, or nil unless the input is well formed and yields exactly `length`
    /// bytes.
    static func unpack(_ bytes: ArraySlice<UInt8>, length: Int) -> [UInt8]? {
        // LZ4 expands a byte to at most 255, so reject a larger length before allocating.
        guard length / 256 <= bytes.count else { return nil }
        var written: CInt = -1
        let unpacked = [UInt8](unsafeUninitializedCapacity: length) { buffer, count in
            written = bytes.withUnsafeBytes { source in
                LZ4_decompress_safe(
                    source.bindMemory(to: CChar.self).baseAddress,
                    UnsafeMutableRawPointer(buffer.baseAddress)?.assumingMemoryBound(to: CChar.self),
                    CInt(source.count), CInt(length))
            }
            count = max(0, Int(written))
        }
        return Int(written) == length ? unpacked : nil
    }
}
