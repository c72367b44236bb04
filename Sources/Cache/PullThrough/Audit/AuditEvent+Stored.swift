import ChunkStore
import Support

extension AuditEvent {
    /// Returns the event for an object that was added to the store, with its verification level as the
    /// reason.
    package static func stored(_ reference: Reference, digest: Digest) -> AuditEvent {
        AuditEvent(
            .import, reference.name.text, reason: "\(reference.verified)", origin: reference.origin.text,
            digest: reference.h1 ?? "\(digest)")
    }
}
