import HostedLog
import Support
import Synchronization

/// Keeps a growing set of blobs from being evicted or deleted, like `LocalReplica.reserving`, until it is released or
/// deallocated.
package final class BlobReservation: Sendable {
    private let hosted: LocalReplica
    private let digests = Mutex<Set<Digest>>([])

    package init(in hosted: LocalReplica) { self.hosted = hosted }

    deinit { release() }

    package func add(_ more: some Sequence<Digest>) { hosted.memory.withLock { add(more, to: &$0) } }

    /// Returns the current state and reserves its stored blobs in one step, so that no deletion comes in between.
    package func addHostedBlobs() -> LogState {
        hosted.memory.withLock { memory in
            let state = memory.state
            // Reserving a missing blob would keep its corrupt file in the quarantine after its deletion.
            add(state.uses.digests.filter(memory.holdings.contains), to: &memory)
            return state
        }
    }

    package func release() {
        hosted.memory.withLock { memory in
            for digest in digests.withLock({ exchange(&$0, with: []) }) { memory.reserved.remove(digest) }
        }
    }

    private func add(_ more: some Sequence<Digest>, to memory: inout LocalReplica.Memory) {
        let list = Array(more)
        let added = digests.withLock { digests in list.filter { digests.insert($0).inserted } }
        for digest in added { memory.reserved.insert(digest) }
    }
}
