import CHeap
import NIOCore
import Support

/// Settings of glibc's allocator for a long-running node.
enum HeapTuning {
    /// By default, glibc returns the buffers of every 1 MiB piece to the kernel and faults them in again, which takes
    /// an eighth of the CPU time of a transfer between peers. It also places growing tables on the heap, where the
    /// memory that they outgrow stays resident.
    static func apply() {
        mallopt(M_MMAP_THRESHOLD, 3 << 20)
        mallopt(M_TRIM_THRESHOLD, 32 << 20)
        // Each arena keeps free memory of its own, and the default is eight arenas per processor.
        mallopt(M_ARENA_MAX, Int32(max(2, System.coreCount)))
    }

    /// Periodically returns free memory to the kernel, until the task is canceled.
    static func trimPeriodically() async {
        await PeriodicTask.run(every: .seconds(5), starting: .afterInterval) { malloc_trim(0) }
    }
}
