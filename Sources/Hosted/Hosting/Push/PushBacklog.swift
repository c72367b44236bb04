import ChunkStore
import OCI
import Support
import Synchronization

/// The state of the push queue. It outlives reloads: with one queue for each configuration, a push that was accepted
/// during a reload could be delivered after a later push of the same tag.
package final class PushBacklog: Sendable {
    /// A closure that is stored directly in a `Mutex` is wrapped in another thunk at every access.
    struct Handlers {
        /// Lets the running queue update its metrics and credentials after `cancel`.
        var afterCancel: (@Sendable (RegistryHost) async -> Void)?
    }

    let slots = Mutex(PushSlots())
    let uploads = UploadStates()
    /// Held while the queue is compared with the store.
    let loading = AsyncMutex()
    let handlers = Mutex(Handlers())
}
