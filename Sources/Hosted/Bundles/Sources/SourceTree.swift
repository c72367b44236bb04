import Support

/// A set of files addressed by relative paths: a directory or the contents of a tar archive. Reading it
/// blocks.
protocol SourceTree: Sendable {
    /// The `/`-separated paths of all regular files, in byte order.
    var paths: [String] { get }
    /// Returns the bytes of the regular file at `path`, or nil if there is none.
    /// - Throws: `SourceError` if the file exists but cannot be read.
    func file(_ path: String) throws(SourceError) -> FileSlice?
}

extension SourceTree {
    /// Reads a whole file into memory. Returns nil if it does not exist.
    /// - Throws: `SourceError` if the file cannot be read or is longer than `limit`.
    func bytes(_ path: String, limit: Int64) throws(SourceError) -> [UInt8]? {
        guard let slice = try file(path) else { return nil }
        guard slice.count <= limit else {
            throw SourceError("\(path) has \(slice.count) bytes, which exceeds the limit of \(limit)")
        }
        do {
            return try slice.file.bytes(at: slice.range.lowerBound, count: Int(slice.count))
        } catch {
            throw SourceError("\(path): \(error)")
        }
    }
}

/// The reason why an import source cannot be read, as a message that includes the remedy.
struct SourceError: Error, Equatable, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

extension String {
    /// The path components, including empty ones, split by byte as the kernel does. `String.split` misses a
    /// slash that is followed by a combining mark.
    var pathElements: [Substring] {
        utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).map { Substring($0) }
    }
}
