import Glibc
import Support

/// The memory pages of the program's code.
package enum ProgramPages {
    /// Releases the code pages. Those needed only for startup are more than half of an idle node's memory.
    /// Pages that are needed again are faulted back in, mostly from the page cache.
    package static func relinquish() {
        guard let maps = try? TextFile("/proc/self/maps") else { return }
        for line in String(decoding: maps.bytes, as: UTF8.self).split(separator: "\n") {
            // Discarding file-backed code pages loses only text relocations. Debian 12's libisal for arm64 has
            // some, but only in its erasure codes, which are never called.
            guard line.contains(" r-xp "), line.contains("/"), let range = line.split(separator: " ").first
            else { continue }
            let ends = range.split(separator: "-").compactMap { UInt($0, radix: 16) }
            guard ends.count == 2, let start = UnsafeMutableRawPointer(bitPattern: ends[0]) else { continue }
            _ = madvise(start, Int(ends[1] - ends[0]), MADV_DONTNEED)
        }
    }
}
