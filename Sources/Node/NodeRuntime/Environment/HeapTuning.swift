import CHeap
import DeltaTransfer
import NIOCore
import NodeEnvironment
import Support

/// Settings of glibc's allocator for a long-running node.
package enum HeapTuning {
    /// By default, glibc returns the buffers of every 1 MiB piece to the kernel and faults them in again, which takes
    /// an eighth of the CPU time of a transfer between peers. It also places growing tables on the heap, where the
    /// memory that they outgrow stays resident.
    package static func apply() {
        mallopt(M_MMAP_THRESHOLD, 3 << 20)
        // Each arena keeps free memory of its own, and the default is eight arenas per processor.
        let memory = MachineMemory.limit
        mallopt(M_TRIM_THRESHOLD, Int32(min(32 << 20, memory / 64)))
        mallopt(M_ARENA_MAX, Int32(max(2, min(System.coreCount, Int(memory / (256 << 20))))))
    }

    /// Returns whether the process can allocate this many more bytes, if necessary after returning free memory.
    static func hasRoom(for bytes: Int64) -> Bool {
        if MachineMemory.headroom >= bytes { return true }
        malloc_trim(0)
        return MachineMemory.headroom >= bytes
    }

    /// Periodically returns free memory to the kernel, until the task is canceled.
    static func trimPeriodically() async {
        await PeriodicTask.run(every: .seconds(5), starting: .afterInterval) { malloc_trim(0) }
    }
}

extension DeltaLimits {
    package static var ofThisMachine: DeltaLimits {
        DeltaLimits(cores: System.coreCount, memory: MachineMemory.limit) { HeapTuning.hasRoom(for: $0) }
    }
}
