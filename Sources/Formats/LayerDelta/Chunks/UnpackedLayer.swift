import Deflate
import Support
import Synchronization

/// A layer in the form that is cut into chunks: the frames of a delta whose data frames have the uncompressed bytes
/// instead of diffs. It is kept in a temporary file, in parts that become available while the layer is unpacked.
final class UnpackedLayer: Sendable {
    struct Part: Sendable {
        /// The offset in the file of the part's bytes, which its chunks follow.
        fileprivate let offset: Int64
        fileprivate let chunkCount: Int
        let length: Int
        let packedLength: Int
        let checksum: UInt32
    }

    struct Progress: Sendable {
        var parts: [Part] = []
        var isOpaque = false
        /// After the end, the new recipe or the error.
        var result: Result<[UInt8]?, any Error>?
    }

    /// With its pieces, a window usually fits into one part.
    static let windowSize = PartList.lengthLimit * 7 / 8
    /// The most bytes of the layer that a part should stand for, which keeps a reply short on a slow link.
    private static let packedLimit = 2 << 20
    /// Fewer bytes are not worth the requests for a part of their own.
    private static let shortestPart = 256 << 10

    let progress = Watched(Progress())
    private let file = Mutex<ScratchFile?>(nil)
    private let resources: DeltaResources

    init(_ resources: DeltaResources) { self.resources = resources }

    /// Reports its outcome in `progress`.
    func unpack(_ digest: Digest, _ blob: any BlobSource, recipe: [UInt8]?) async {
        do { try await run(digest, blob, recipe: recipe) } catch {
            progress.update { $0.result = .failure(error) }
        }
    }

    /// Blocks.
    func bytes(of part: Part) throws -> [UInt8] { try read(part.length, at: part.offset) }

    /// Blocks.
    func tree(of part: Part) throws -> ChunkTree {
        ChunkTree(chunks: try read(part.chunkCount, at: part.offset + Int64(part.length)))
    }

    private func read<Element: BitwiseCopyable>(_ count: Int, at offset: Int64) throws -> [Element] {
        guard let file = file.withLock({ $0?.file }) else { throw WireError.truncated }
        return try [Element](unsafeUninitializedCapacity: count) { elements, done in
            try file.read(
                into: UnsafeMutableRawBufferPointer(.init(rebasing: elements[..<count])), at: offset)
            done = count
        }
    }

    private func run(_ digest: Digest, _ blob: any BlobSource, recipe: [UInt8]?) async throws {
        guard blob.size <= DeltaHeader.sizeLimit else { throw DeltaError.tooLarge }
        let resources = resources
        async let checksums = resources.run { try DeltaHeader.checksums(of: blob, isCancelled: $0) }
        let reader = try await resources.run {
            TargetReader(
                try RecipeUnpacker(digest, blob, format: .v2, recipe: recipe, isCancelled: $0),
                blobSize: blob.size, windowSizes: Self.windowSize...Self.windowSize, resources.memory)
        }
        progress.update { $0.isOpaque = reader.isOpaque }
        let header = DeltaHeader(
            format: .v2, target: digest, size: blob.size, bases: [], isOpaque: reader.isOpaque,
            checksums: try await checksums)
        var jobs = OrderedJobs<(bytes: [UInt8], covered: Int64)>(resources)
        // The bytes of a step wait for the next one, so that the last part is known to be the last.
        var (waiting, start, end, isAtEnd) = (header.frame.encoded, Int64(0), Int64(0), false)
        while !isAtEnd || !jobs.isEmpty {
            try Task.checkCancellation()
            if !isAtEnd, !jobs.isFull, !jobs.hasResult {
                let step = try await resources.run { try reader.next(decompresses: true, isCancelled: $0) }
                isAtEnd = step == nil
                guard let step else { continue }
                jobs.start(weight: max(1, step.window.size)) {
                    try await resources.pool.run {
                        (try Self.frames(of: step, resources.memory), step.estimate)
                    }
                }
            } else if let (bytes, covered) = try await jobs.next() {
                let isLong = min(waiting.count, bytes.count) >= Self.shortestPart
                if isLong || waiting.count >= PartList.lengthLimit && !bytes.isEmpty {
                    let parts = try await store(exchange(&waiting, with: []), packedLength: end - start)
                    progress.update { $0.parts += parts }
                    start = end
                }
                waiting += bytes
                end = max(end, covered)
            }
        }
        let parts = try await store(waiting, packedLength: blob.size - start)
        progress.update {
            $0.parts += parts
            $0.result = .success(reader.recipe)
        }
    }

    private static func frames(of step: TargetReader.Step, _ memory: MemoryGuard) throws -> [UInt8] {
        let packs = try step.packFrames().flatMap(\.encoded)
        guard !step.window.bytes.isEmpty else { return packs }
        try memory.require(4 * step.window.size)
        let (bytes, pieces) = WindowEncoder.expand(step.window, keeping: [])
        var writer = WireWriter()
        try pieces.write(to: &writer)
        writer.write(HeaderFilter.apply(to: bytes))
        return DeltaFrame(.data, writer.bytes).encoded + packs
    }

    /// Divides bytes into parts of equal length.
    private func store(_ bytes: [UInt8], packedLength: Int64) async throws -> [Part] {
        let packedLength = Int(max(0, packedLength))
        let count =
            max(bytes.count / PartList.lengthLimit, min(packedLength, bytes.count) / Self.packedLimit) + 1
        return try await resources.pool.run { [self] in
            try (0..<count).map { number in
                let part = bytes[bytes.count * number / count..<bytes.count * (number + 1) / count]
                let chunks = ChunkTree(of: part).chunks
                let offset = try file.withLock { slot in
                    var file = try slot ?? ScratchFile(in: resources.space)
                    let offset = file.size
                    try file.write(part, at: offset)
                    try file.append(chunks.withUnsafeBytes(Array.init))
                    slot = file
                    return offset
                }
                return Part(
                    offset: offset, chunkCount: chunks.count, length: part.count,
                    packedLength: min(packedLength / count, DeltaFrame.sizeLimit),
                    checksum: DeltaHeader.checksum(of: part))
            }
        }
    }
}
