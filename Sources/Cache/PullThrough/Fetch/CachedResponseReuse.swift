import ChunkStore
import HTTPFront

/// Allows a response with a cached object to be reused for as long as its reference is unchanged.
public final class CachedResponseReuse: ResponseReuse {
    private let store: ChunkStore
    private let reference: Reference
    private let watch: ReferenceWatch
    private let record: (@Sendable (_ client: String?) -> Void)?
    package let isLasting: Bool

    /// - Parameters:
    ///   - event: the audit event to record for each response, with the client filled in.
    ///   - isFinal: whether the response depends only on the reference and the configuration. Ignored for a
    ///     file, whose bytes are periodically verified against the digest.
    ///   - version: the version of the reference's name, read before the lookup.
    /// - Returns: nil if the reference has changed, or if the object must be rebuilt as it is read.
    public init?(
        _ reference: Reference, _ object: StoredObject, in store: ChunkStore, audit: any AuditLog,
        event: AuditEvent? = nil, isFinal: Bool = false, since version: UInt32? = nil
    ) {
        switch object.body {
        case .recipe: return nil
        case .file: isLasting = false
        case .bytes: isLasting = isFinal
        }
        guard let watch = store.watch(reference, since: version) else { return nil }
        self.store = store
        self.reference = reference
        self.watch = watch
        record = event.map { audit.recorder(of: $0) }
    }

    public func use(for client: String?) -> Bool {
        guard watch.isUnchanged else { return false }
        record?(client)
        return true
    }

    public func count(uses: Int) { store.touch(reference, times: uses) }
}
