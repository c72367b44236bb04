import Deflate
import Support

/// A file in a layer that has its own chunks. In a file with inner streams, each stream and each range
/// between them is a separate `RecipeFile`.
struct RecipeFile {
    /// The hash of the file's name in the archive, used to find the same file in other builds.
    let name: Int64
    /// The file's range in the expanded layer, and the indices of its chunks.
    let range: Range<Int64>
    let chunks: Range<Int>

    private static func name(_ header: ArraySlice<UInt8>) -> Int64? {
        guard let parsed = TarHeader(header), parsed.isFile else { return nil }
        // Name and prefix (POSIX.1-1988).
        let start = header.startIndex
        let digest = Digest(
            .sha256, of: Array(header[start..<start + 100] + header[start + 345..<start + 500]))
        return digest.bytes.prefix(8).reduce(0) { $0 << 8 | Int64($1) }
    }

    /// Derives the name of the next part of the same file. An executable's sections have the same order in
    /// every build.
    private static func following(_ name: Int64) -> Int64 { name &* 6_364_136_223_846_793_005 &+ 1 }

    /// Returns the files of a layer's recipe, in order.
    static func of(_ recipe: Recipe) -> [RecipeFile] {
        recipe.compression == nil
            ? [] : of(recipe.segments, recipe.opened, lengths: recipe.chunks.map(\.length))
    }

    /// - Parameters:
    ///   - opened: the layer's inner streams.
    ///   - lengths: the chunk lengths.
    static func of(_ segments: [Recipe.Segment], _ opened: [ExpandedRange], lengths: [Int]) -> [RecipeFile] {
        var files: [RecipeFile] = []
        var (offset, next): (Int64, Int) = (0, 0)
        var name: Int64?
        var borders = opened.flatMap { [$0.expanded.lowerBound, $0.expanded.upperBound] }[...]
        for segment in segments {
            switch segment {
            case .stored(let bytes):
                offset += Int64(bytes.count)
                // A file follows its header. Anything shorter than a header lies between two parts of one
                // file.
                if bytes.count >= TarHeader.blockLength {
                    name = Self.name(bytes.suffix(TarHeader.blockLength))
                }
            case .chunks(let count):
                let last = next + count
                while next < last {
                    let (start, first) = (offset, next)
                    borders = borders.drop { $0 <= start }
                    let border = borders.first ?? .max
                    repeat {
                        offset += Int64(lengths[next])
                        next += 1
                    } while next < last && offset < border
                    guard let known = name else { continue }
                    files.append(RecipeFile(name: known, range: start..<offset, chunks: first..<next))
                    name = following(known)
                }
            case .zipEntries, .zipDirectory: return []
            }
        }
        return files
    }
}

extension [RecipeFile] {
    /// Returns how many bytes of these files another layer also has, counting the smaller length of each
    /// file.
    /// - Parameter locations: the ranges of the other layer's files, by name.
    func covered(by locations: [Int64: Range<Int64>]) -> Int64 {
        reduce(0) { $0 + Int64(Swift.min($1.range.count, locations[$1.name]?.count ?? 0)) }
    }

    /// Scores from 0 to 32 how well the file lengths match. Many images have an executable of the same name,
    /// but only builds of the same one are similar.
    func fit(_ locations: [Int64: Range<Int64>]) -> Int {
        var (all, alike) = (1.0, 0.0)
        for file in self {
            let (own, other) = (Double(file.range.count), Double(locations[file.name]?.count ?? 0))
            all += own
            alike += own * Swift.min(own, other) / Swift.max(own, other, 1)
        }
        return Int((32 * alike / all).rounded())
    }
}
