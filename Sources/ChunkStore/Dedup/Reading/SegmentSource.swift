import Deflate
import Support
import Synchronization

/// Reads from packs the bytes that the segments of a deduplicated blob's recipe produce.
///
/// The last part is cached, because readers request adjacent ranges.
final class SegmentSource: BlobSource, Sendable {
    let recipe: Recipe
    private let layout: RecipeLayout
    private let chunks: StoredChunks
    private let latest = Mutex<(part: Int, bytes: [UInt8])?>(nil)

    var size: Int64 { layout.size }
    /// The recipe's chunks, in order.
    var ids: [ChunkID] { chunks.ids }

    init(_ recipe: Recipe, chunks: StoredChunks) throws {
        self.recipe = recipe
        layout = try RecipeLayout(chunks: recipe.chunks, entries: recipe.entries, segments: recipe.segments)
        self.chunks = chunks
    }

    func read(_ range: Range<Int64>) throws -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(range.count)
        guard !range.isEmpty else { return bytes }
        var part = layout.part(at: range.lowerBound)
        while part < layout.parts.count, layout.offsets[part] < range.upperBound {
            let whole = layout.range(ofPart: part)
            let wanted = whole.clamped(to: range)
            let from = Int(wanted.lowerBound - whole.lowerBound)
            bytes += try self.bytes(ofPart: part)[from..<from + wanted.count]
            part += 1
        }
        return bytes
    }

    /// Calls `body` with each part in order, until it returns false.
    func eachPart(_ body: ([UInt8]) -> Bool) throws -> Bool {
        for part in layout.parts.indices { guard body(try bytes(ofPart: part)) else { return false } }
        return true
    }

    private func bytes(ofPart index: Int) throws -> [UInt8] {
        if let bytes = latest.withLock({ $0?.part == index ? $0?.bytes : nil }) { return bytes }
        let bytes: [UInt8]
        if case .chunk(let chunk) = layout.parts[index] {
            bytes = try chunks.bytes(chunk)
        } else {
            bytes = recipe.bytes(of: layout.parts[index], layout)
        }
        guard bytes.count == layout.range(ofPart: index).count else {
            throw StoreError.damaged(
                recipe.blob, what: "a part of the deduplicated blob has the wrong size (\(bytes.count) bytes)"
            )
        }
        latest.withLock { $0 = (index, bytes) }
        return bytes
    }
}
