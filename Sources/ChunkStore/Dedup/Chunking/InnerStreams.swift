import Deflate
import Glibc

/// Finds compressed debug data (ELF sections with `SHF_COMPRESSED`) in a layer's executables; Go's linker
/// writes it into every program. A stream is accepted only after all of it has been recompressed identically.
struct InnerStreams {
    /// The maximum compressed size of a stream, which is kept in memory during analysis.
    private static let longest = 16 << 20
    /// The accepted uncompressed sizes. A shorter stream costs more than deduplication saves.
    static let openSizes: ClosedRange<Int64> = 16 << 10...256 << 20
    /// The search of a layer stops after this many bytes of invalid or irreproducible streams.
    private static let mostWasted = 64 << 20
    /// The minimum that each such stream counts toward `mostWasted`.
    private static let leastWasted = 256 << 10

    let uncompressed: GzipSource
    /// The limit on the layer's size with all inner streams expanded. Nested streams multiply the compression
    /// ratio.
    private let mostOpen: Int64
    private(set) var found: [InnerStream] = []
    private var wasted = 0

    /// - Parameter size: the layer's compressed size.
    init(in uncompressed: GzipSource, of size: Int64) {
        self.uncompressed = uncompressed
        mostOpen = GzipSource.mostGrown(size)
    }

    /// The difference between expanded and uncompressed offsets after the last stream found.
    var shift: Int64 {
        found.last.map { $0.location.expanded.upperBound - $0.location.packed.upperBound } ?? 0
    }

    /// Returns the section compression header format of a file that begins with `bytes`. Returns nil if the
    /// file is not an executable or the search has reached its limits.
    func header(inFileBeginningWith bytes: [UInt8]) -> CompressionHeader? {
        wasted < Self.mostWasted && found.count < InnerStream.most
            ? CompressionHeader(ofFile: bytes) : nil
    }

    /// Decompresses the stream at `position`.
    /// - Parameter end: the end offset of the file.
    /// - Returns: the stream's uncompressed bytes, or nil if the stream stays compressed.
    /// - Throws: `ChunkingError.stopped`, or errors from reading the layer.
    mutating func open(at position: Int64, before end: Int64, shouldStop: () -> Bool) throws -> GzipSource? {
        let (packed, expanded) = try read(at: position, before: end, shouldStop)
        wasted += max(packed.count, Self.leastWasted)
        guard let count = expanded, Self.openSizes.contains(count), position + shift + count <= mostOpen
        else {
            return nil
        }
        let blob = MemoryBlobSource(packed)
        let source = GzipSource(zlib: blob)
        do {
            let encoder = try RecompressionVerifier.encoder(
                of: blob, from: Int(ExpandedRange.headerCount), source,
                among: StreamEncoder.candidates(zlibFlags: packed[1]), shouldStop: shouldStop)
            var compression = CompressionParameters(
                encoder: encoder, header: Array(packed.prefix(Int(ExpandedRange.headerCount))),
                trailer: packed.suffix(Int(ExpandedRange.trailerCount)), uncompressedLength: count)
            compression.marks = try RecompressionVerifier.marks(
                of: blob, compression, source, pace: { _ in !shouldStop() })
            let expanded = position + shift
            found.append(
                InnerStream(
                    ExpandedRange(
                        packed: position..<position + Int64(packed.count),
                        expanded: expanded..<expanded + count),
                    compression))
            wasted -= max(packed.count, Self.leastWasted)
            return source
        } catch ChunkingError.irreproducible {
            return nil
        }
    }

    /// Returns the stream with its header and trailer, and its uncompressed size. The size is nil if the
    /// stream is invalid or too long.
    private func read(
        at position: Int64, before end: Int64, _ shouldStop: () -> Bool
    ) throws -> (packed: [UInt8], expanded: Int64?) {
        var inflater = Inflater()
        var packed = try uncompressed.read(position..<min(position + ExpandedRange.headerCount, end))
        var expanded: Int64 = 0
        while packed.count < Self.longest, expanded <= GzipSource.mostGrown(Int64(packed.count)),
            expanded <= Self.openSizes.upperBound
        {
            if shouldStop() { throw ChunkingError.stopped }
            let from = position + Int64(packed.count)
            let input = try uncompressed.read(from..<min(from + 16 << 10, end))
            if input.isEmpty { break }
            packed += input
            var status = Inflater.Status.continues
            input.withUnsafeBytes { raw in
                inflater.feed(raw)
                while case .continues = status {
                    let (output, next) = inflater.next()
                    expanded += Int64(output.count)
                    status = next
                }
            }
            switch status {
            case .finished(let unused):
                let length = packed.count - unused + Int(ExpandedRange.trailerCount)
                let rest = position + Int64(packed.count)..<position + Int64(max(length, packed.count))
                guard rest.upperBound <= end else { return (packed, nil) }
                packed += try uncompressed.read(rest)
                return (Array(packed.prefix(length)), expanded)
            case .invalid: return (packed, nil)
            case .continues, .needsInput: break
            }
        }
        return (packed, nil)
    }
}

/// The little-endian header before the compressed bytes of an ELF section (gABI, `Elf32_Chdr` and
/// `Elf64_Chdr`).
struct CompressionHeader {
    /// The maximum size of this header plus the zlib header that follows it.
    static let longest = 26
    private static let zlib: UInt32 = 1
    /// The first byte of a zlib stream with a window of 32 KiB.
    private static let deflate: UInt8 = 0x78

    private let is64: Bool

    /// Returns nil if the file is not a little-endian ELF file.
    init?(ofFile beginning: [UInt8]) {
        guard beginning.starts(with: [0x7f, 0x45, 0x4c, 0x46]), beginning.count > 5, beginning[5] == 1,
            (1...2).contains(beginning[4])
        else { return nil }
        is64 = beginning[4] == 2
    }

    /// Returns the offset in `bytes` of the first compressed stream that follows such a header.
    func firstStream(in bytes: UnsafeRawBufferPointer) -> Int? {
        let count = is64 ? 24 : 12
        guard let base = bytes.baseAddress else { return nil }
        // `memchr` finds the first byte of a zlib header ten times as fast as a loop finds this header's type.
        var from = count
        while from < bytes.count - 1,
            let found = memchr(base + from, Int32(Self.deflate), bytes.count - 1 - from)
        {
            let stream = UnsafeRawPointer(found) - base
            if isHeader(UnsafeRawBufferPointer(rebasing: bytes[stream - count..<stream + 2]), count) {
                return stream
            }
            from = stream + 1
        }
        return nil
    }

    private func isHeader(_ bytes: UnsafeRawBufferPointer, _ count: Int) -> Bool {
        func word(_ location: Int) -> UInt64 {
            is64
                ? UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: location, as: UInt64.self))
                : UInt64(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: location, as: UInt32.self)))
        }
        // The 64-bit header has four reserved bytes after its type.
        let (type, size, alignment) = is64 ? (word(0), word(8), word(16)) : (word(0), word(4), word(8))
        let check = UInt16(bytes[count]) << 8 | UInt16(bytes[count + 1])
        return type == UInt64(Self.zlib) && InnerStreams.openSizes.contains(Int64(clamping: size))
            && (1...64).contains(alignment)
            && alignment.nonzeroBitCount == 1 && bytes[count] == Self.deflate && check % 31 == 0
            && check & 0x20 == 0
    }
}
