internal import Support
internal import Synchronization

/// A recipe that spans several replies, each of which contains the total length and one part.
struct LongRecipe {
    /// The maximum size of a recipe in bytes.
    static let byteLimit = 32 << 20
    private static let partLimit = 1 << 20

    private(set) var bytes: [UInt8] = []
    /// Nil until the first part has arrived.
    private var length: Int?

    var isComplete: Bool { bytes.count == length }

    /// - Returns: nil if the recipe is too long or ends before `start`.
    static func part(of recipe: [UInt8], from start: Int) -> [UInt8]? {
        guard recipe.count <= byteLimit, start < recipe.count else { return nil }
        var writer = WireWriter()
        writer.writeNumber(recipe.count)
        writer.write(Array(recipe[start..<min(start + partLimit, recipe.count)]))
        return writer.bytes
    }

    mutating func add(_ part: [UInt8]) throws(WireError) {
        var reader = WireReader(part)
        let length = try reader.readCount(limit: Self.byteLimit)
        let rest = reader.rest
        guard self.length ?? length == length, !rest.isEmpty, bytes.count + rest.count <= length else {
            throw .malformed("the parts of the chunk list for a delta transfer do not fit together")
        }
        self.length = length
        bytes += rest
    }
}

/// Caches the encoding of the most recently requested long recipe, because encoding it for each part would
/// take longer than sending the part.
final class LatestRecipe: Sendable {
    private let latest = Mutex<(digest: Digest, bytes: [UInt8])?>(nil)

    func bytes(of digest: Digest, make: () -> [UInt8]) -> [UInt8] {
        if let known = latest.withLock({ $0?.digest == digest ? $0?.bytes : nil }) { return known }
        let bytes = make()
        latest.withLock { $0 = (digest, bytes) }
        return bytes
    }
}
