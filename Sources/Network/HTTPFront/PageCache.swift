import CLinux
import Glibc
import NIOCore
import Support

/// Queries and fills the kernel's page cache.
package enum PageCache {
    /// The distance between the pages sampled in a long range. The kernel reads ahead in runs of at least
    /// this length, and checking every page would cost a tenth as much as sending them.
    private static let stride = 64 << 10

    /// Returns whether `range` is in the page cache, so that reading it needs no disk I/O. It never blocks,
    /// reads at most one byte, and returns false on error.
    package static func holds(_ range: Range<Int64>, of file: OpenFile) -> Bool {
        guard !range.isEmpty else { return true }
        let page = Int64(sysconf(Int32(_SC_PAGESIZE)))
        let start = range.lowerBound / page * page
        let pages = (range.upperBound - start + page - 1) / page
        let cached = linux_cached_pages(
            file.descriptor, UInt64(start), UInt64(range.upperBound - start))
        if cached < 0 { return holdsMapped(start..<range.upperBound, of: file, page: page) }
        guard cached >= pages else { return false }
        // The count includes pages that are still being read. Reads complete in order, so check the last
        // byte.
        switch linux_reads_now(file.descriptor, range.upperBound - 1) {
        case 1: return true
        case 0: return false
        default: return holdsMapped(start..<range.upperBound, of: file, page: page)
        }
    }

    /// Like `holds`, but uses mincore(2), which costs about 50 times as much. It checks every page of a short
    /// range, and one page per 64 KiB plus the last page of a long one. The range is mapped but not accessed.
    package static func holdsMapped(_ range: Range<Int64>, of file: OpenFile, page: Int64) -> Bool {
        let (start, length) = (range.lowerBound, Int(range.upperBound - range.lowerBound))
        guard let address = mmap(nil, length, PROT_READ, MAP_SHARED, file.descriptor, off_t(start)),
            address != MAP_FAILED
        else { return false }
        defer { munmap(address, length) }
        let lastPage = (length - 1) / Int(page) * Int(page)
        if length <= stride { return allCached(address, length, page: Int(page)) }
        for offset in Swift.stride(from: 0, to: lastPage, by: stride) {
            guard allCached(address + offset, 1, page: Int(page)) else { return false }
        }
        return allCached(address + lastPage, 1, page: Int(page))
    }

    private static func allCached(_ address: UnsafeMutableRawPointer, _ length: Int, page: Int) -> Bool {
        let pages = (length + page - 1) / page
        return withUnsafeTemporaryAllocation(of: UInt8.self, capacity: pages) { states in
            guard let base = states.baseAddress, mincore(address, length, base) == 0 else { return false }
            return states[..<pages].allSatisfy { $0 & 1 == 1 }
        }
    }

    /// Reads `range` to load it into the page cache. It blocks, so call it on a disk thread.
    /// - Returns: False if the range cannot be read completely.
    static func fill(_ range: Range<Int64>, of file: OpenFile) -> Bool {
        withUnsafeTemporaryAllocation(byteCount: 128 << 10, alignment: 16) { scratch in
            var offset = range.lowerBound
            while offset < range.upperBound {
                let want = Int(min(Int64(scratch.count), range.upperBound - offset))
                let count = read(into: .init(rebasing: scratch[..<want]), at: offset, of: file)
                guard count > 0 else { return false }
                offset += Int64(count)
            }
            return true
        }
    }

    /// Reads at least one byte from the start of `range`, and at most all of it. Returns nil on failure. It
    /// blocks.
    static func read(_ range: Range<Int64>, of file: OpenFile) -> ByteBuffer? {
        var buffer = ByteBuffer()
        let count = buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: range.count) { target in
            read(into: .init(rebasing: target[..<range.count]), at: range.lowerBound, of: file)
        }
        return count > 0 ? buffer : nil
    }

    /// Performs one blocking read. Returns 0 at the end of the file or on error.
    private static func read(
        into target: UnsafeMutableRawBufferPointer, at offset: Int64, of file: OpenFile
    ) -> Int {
        while true {
            let count = pread(file.descriptor, target.baseAddress, target.count, off_t(offset))
            if count >= 0 || errno != EINTR { return max(0, count) }
        }
    }

    /// Returns the file's size in bytes, or nil on error.
    static func size(of file: OpenFile) -> Int64? {
        var status = stat()
        return fstat(file.descriptor, &status) == 0 ? Int64(status.st_size) : nil
    }
}
