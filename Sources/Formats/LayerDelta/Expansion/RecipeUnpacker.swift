import Deflate
import Support

/// Yields the outputs of a `LayerUnpacker`, and records them as a recipe (Sources/Formats/delta-format.md). Given that
/// recipe, it yields the same outputs by only decompressing the layer. Where a recipe does not fit, the unpacker takes
/// over.
struct RecipeUnpacker: ~Copyable {
    private static let sizeLimit = 4 << 20

    private let digest: Digest
    private let blob: any BlobSource
    private let format: DeltaFormat
    private var unpacker: LayerUnpacker?
    private var replay: RecipePlayer?
    /// The number of outputs that came from the recipe.
    private var replayed = 0
    /// Nil if no recipe is being recorded.
    private var entries: WireWriter?
    private(set) var isOpaque = false
    /// The number of the blob's bytes that the output so far stands for.
    private(set) var offset: Int64 = 0

    /// Blocks.
    init(
        _ digest: Digest, _ blob: any BlobSource, format: DeltaFormat, recipe: [UInt8]?,
        isCancelled: () -> Bool
    )
        throws
    {
        (self.digest, self.blob, self.format) = (digest, blob, format)
        if let recipe, recipe.count > 4, recipe == sealed(Array(recipe.dropLast(4))) {
            isOpaque = recipe[0] == 1
            replay = RecipePlayer(blob, format: format, entries: WireReader(recipe.dropFirst().dropLast(4)))
        } else {
            let unpacker = try LayerUnpacker(blob, format: format, isCancelled: isCancelled)
            (isOpaque, entries) = (unpacker.isOpaque, WireWriter())
            self.unpacker = consume unpacker
        }
    }

    /// The new recipe, once `next` has returned nil.
    var recipe: [UInt8]? { entries.map { sealed([isOpaque ? 1 : 0] + $0.bytes) } }

    /// Returns nil at the end of the blob. Blocks.
    mutating func next(isCancelled: () -> Bool) throws -> LayerUnpacker.Output? {
        if replay?.isAtEnd == true { return nil }
        if let (output, end) = try? replay?.next() {
            (replayed, offset) = (replayed + 1, end)
            return output
        }
        try endReplay(isCancelled)
        let output = try unpacker?.next()
        offset = unpacker?.offset ?? offset
        if let output, var writer = entries.take(), (try? output.pieces.write(to: &writer)) != nil {
            writer.writeNumber(output.bytes.count)
            writer.writeNumber(UInt64(offset))
            writer.write(DeltaHeader.checksum(of: output.bytes[...]))
            if writer.count + 5 <= Self.sizeLimit { entries = writer }
        }
        return output
    }

    /// Passes the rest of the layer on without decompressing it. Blocks.
    mutating func stopDecompressing(isCancelled: () -> Bool) throws {
        if replay?.isAtEnd == true { return }
        try endReplay(isCancelled)
        unpacker?.stopDecompressing()
        entries = nil
    }

    private mutating func endReplay(_ isCancelled: () -> Bool) throws {
        guard replay != nil else { return }
        replay = nil
        unpacker = try LayerUnpacker(blob, format: format, isCancelled: isCancelled)
        for _ in 0..<replayed {
            if isCancelled() { throw CancellationError() }
            _ = try unpacker?.next()
        }
    }

    /// Appends a checksum that also covers the format and the layer's digest.
    private func sealed(_ body: [UInt8]) -> [UInt8] {
        var (covered, checksum) = (WireWriter(), WireWriter())
        covered.write(format.rawValue)
        digest.write(to: &covered)
        covered.write(body)
        checksum.write(DeltaHeader.checksum(of: covered.bytes[...]))
        return body + checksum.bytes
    }
}

/// Adds the uncompressed bytes to the entries of a recipe.
private final class RecipePlayer {
    private let blob: any BlobSource
    private let format: DeltaFormat
    private var entries: WireReader
    private var zstd: Zstd.Content?
    private var inflater = Inflater()
    private var inflated: [UInt8] = []
    /// The offsets in the blob at which the last entry ends, and at which the inflater continues.
    private var (offset, inputOffset) = (Int64(0), Int64(0))

    init(_ blob: any BlobSource, format: DeltaFormat, entries: WireReader) {
        (self.blob, self.format, self.entries) = (blob, format, entries)
    }

    var isAtEnd: Bool { entries.isAtEnd }

    func next() throws -> (LayerUnpacker.Output, offset: Int64) {
        let (pieces, count) = (
            try [Piece](from: &entries), try entries.readCount(limit: DeltaFrame.sizeLimit)
        )
        let end = Int64(try entries.readNumber(limit: UInt64(blob.size)))
        var bytes: [UInt8] = []
        switch pieces.first {
        case .copy?:
            bytes = try blob.read(offset..<min(blob.size, offset + Int64(count)))
            offset += Int64(bytes.count)
            (inputOffset, inflated) = (offset, [])
            inflater.restart()
        case .skip?: break
        case .deflate?: (bytes, offset) = (try inflate(count), end)
        default:
            let content = try zstd ?? Zstd.content(of: blob, format: format)
            (zstd, bytes, offset) = (content, try content(count), end)
        }
        guard try entries.read() == DeltaHeader.checksum(of: bytes[...]) else {
            throw DeltaError.mismatch(at: end)
        }
        return (LayerUnpacker.Output(bytes: bytes, pieces: pieces), end)
    }

    private func inflate(_ count: Int) throws -> [UInt8] {
        var (bytes, status) = (inflated, Inflater.Status.needsInput)
        bytes.reserveCapacity(count + Inflater.outputByteCount)
        while bytes.count < count, inputOffset < blob.size, case .needsInput = status {
            let input = try blob.read(inputOffset..<min(blob.size, inputOffset + 16 << 10))
            inputOffset += Int64(input.count)
            input.withUnsafeBytes { status = inflater.append(from: $0, to: &bytes) }
        }
        inflated = Array(bytes.dropFirst(count))
        bytes.removeLast(inflated.count)
        return bytes
    }
}
