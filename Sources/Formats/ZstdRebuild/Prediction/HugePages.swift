import Glibc

extension UnsafeMutableRawPointer {
    /// Allocates memory for random access. Transparent huge pages, if the system has them, save most TLB misses.
    static func allocateHugePages(byteCount: Int) -> Self {
        let memory = allocate(byteCount: byteCount, alignment: 2 << 20)
        _ = madvise(memory, byteCount, MADV_HUGEPAGE)
        return memory
    }
}
