/// Receives each byte of an ingest once, in order from offset 0, as it is hashed.
public protocol PrefixObserver: AnyObject, Sendable {
    /// Called on the ingest's hashing queue, never concurrently. `bytes` is valid only during the call.
    /// - Throws: an error to fail the ingest with.
    func observe(_ bytes: UnsafeRawBufferPointer, at offset: Int64) throws
    /// Whether the observer is never slower than hashing, for any input. If so, a small ingest is hashed on
    /// the writer's thread.
    var isQuick: Bool { get }
    /// Whether the observer needs all bytes. If not, it is spared the pieces that their writer has hashed.
    var needsBytes: Bool { get }
}

extension PrefixObserver {
    public var isQuick: Bool { false }
    public var needsBytes: Bool { true }
}
