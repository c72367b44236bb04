import Glibc

/// Zeroed memory for a large buffer with random access. It uses huge pages where the kernel offers them, which avoids
/// most page faults and TLB misses.
// Unchecked: its owners finish writing before they share it.
final class MappedMemory: @unchecked Sendable {
    private static let hugePage = 2 << 20

    let start: UnsafeMutableRawPointer
    private let mapping: UnsafeMutableRawBufferPointer

    init(count: Int) throws(DeltaError) {
        // The surplus allows aligning both ends, and is never touched.
        let size = count + 2 * Self.hugePage
        guard let base = mmap(nil, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0),
            base != MAP_FAILED
        else { throw .failed("out of memory") }
        mapping = UnsafeMutableRawBufferPointer(start: base, count: size)
        start = base + (0 &- Int(bitPattern: base)) & (Self.hugePage - 1)
        madvise(start, (count + Self.hugePage * 7 / 8) & -Self.hugePage, MADV_HUGEPAGE)
    }

    deinit { munmap(mapping.baseAddress, mapping.count) }
}
