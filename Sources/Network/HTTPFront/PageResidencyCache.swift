import CLinux
import Support

/// Remembers how much of each file was found in the page cache since the event loop's last sweep. The pages
/// of a file that many clients download at once are then counted only once; counting costs a twentieth as
/// much as sending them.
struct PageResidencyCache {
    /// The maximum number of files remembered.
    private static let limit = 64

    /// `end` is the length of the file's resident prefix. The file is retained so that its identifier cannot
    /// be reused.
    private var found: [ObjectIdentifier: (file: OpenFile, end: Int64)] = [:]

    /// Returns whether `range` is in the page cache, or was recently and its last byte still is. It never
    /// blocks.
    mutating func holds(_ range: Range<Int64>, of file: OpenFile) -> Bool {
        let id = ObjectIdentifier(file)
        let end = found[id]?.end ?? 0
        if range.upperBound <= end, linux_reads_now(file.descriptor, range.upperBound - 1) == 1 {
            return true
        }
        guard PageCache.holds(range, of: file) else { return false }
        if range.lowerBound <= end, found.count < Self.limit || end > 0 {
            found[id] = (file, range.upperBound)
        }
        return true
    }

    mutating func forget() {
        if !found.isEmpty { found.removeAll(keepingCapacity: true) }
    }
}
