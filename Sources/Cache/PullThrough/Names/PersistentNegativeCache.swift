import ChunkStore
import Logging
import PeerExchange
import Support
import Upstream

/// Persists upstream's "not found" responses in the store, to serve them while no upstream is reachable.
///
/// To find a package, the go command requests every prefix of its path as a module, and continues only if all
/// other prefixes are "not found". Without this cache, an offline node could not serve a module that it has
/// cached in full. Content that arrives later removes a negative entry, because the content may be evicted.
package struct PersistentNegativeCache: Sendable {
    /// The maximum size of a stored error body, in bytes. Public proxies send less than half of this.
    static let bodyLimit = 1024
    /// In an entry, the status code precedes the body.
    static let entryLimit = bodyLimit + 4

    let coordinator: FetchCoordinator
    let logger: Logger

    package init(coordinator: FetchCoordinator, logger: Logger) {
        (self.coordinator, self.logger) = (coordinator, logger)
    }

    /// Stores a 404 or 410 response, unless the same response is already stored.
    /// - Parameter isPrivate: whether the name is private regardless of upstream's response. The entry is
    ///   then private too.
    package func keep(
        _ refusal: UpstreamErrorResponse, of resource: ReferenceName, isPrivate: Bool = false
    ) async {
        await keep(refusal, of: resource, isPrivate: isPrivate, record: nil)
    }

    /// - Parameter record: the record of a mutable name in a cluster, which is stored even for the same response.
    func keep(
        _ refusal: UpstreamErrorResponse, of resource: ReferenceName, isPrivate: Bool, record: NameRecord?
    )
        async
    {
        guard refusal.body.count <= Self.bodyLimit else { return }
        do {
            let bytes = Array("\(refusal.status)\n".utf8) + refusal.body
            let name = try Self.name(resource)
            let digest = Digest(of: bytes)
            if record == nil, let cached = try await coordinator.store.reference(name),
                cached.digest == digest,
                !cached.isFromPeers,
                cached.access == .private || !isPrivate
            {
                return
            }
            let now = coordinator.clock.now
            var reference = Reference(
                name: name, digest: digest, size: Int64(bytes.count), learned: now, checked: now,
                origin: .upstream(refusal.upstream), contentType: refusal.contentType,
                access: isPrivate || refusal.authenticated ? .private : .public)
            reference.record = record
            try await coordinator.store.keep(bytes, as: reference, sync: false)
        } catch {
            logger.debug("failed to cache the response of \(refusal.upstream) for \(resource): \(error)")
        }
    }

    /// Removes the entry for a resource that upstream now has.
    package func forget(_ resource: ReferenceName) async {
        do {
            let name = try Self.name(resource)
            guard try await coordinator.store.reference(name) != nil else { return }
            try await coordinator.store.removeReference(name)
        } catch {
            logger.debug("failed to remove the negative cache entry for \(resource): \(error)")
        }
    }

    /// Returns upstream's last "not found" response for a name, or nil if there is none.
    /// - Parameter isPrivate: whether the name is private on this node. A peer's public response then comes from
    ///   an upstream other than the one that has the resource, and is ignored.
    package func last(of resource: ReferenceName, isPrivate: Bool = false) async -> UpstreamErrorResponse? {
        guard let name = try? Self.name(resource), let cached = await coordinator.content(name),
            case .bytes(let bytes) = cached.object.body,
            !isPrivate || !cached.reference.isFromPeers || cached.reference.access == .private
        else { return nil }
        return Self.refusal(bytes, cached.reference)
    }

    static func refusal(_ bytes: [UInt8], _ reference: Reference) -> UpstreamErrorResponse? {
        guard let end = bytes.firstIndex(of: UInt8(ascii: "\n")),
            let status = Int(String(decoding: bytes[..<end], as: UTF8.self))
        else { return nil }
        var refusal = UpstreamErrorResponse(
            upstream: reference.origin.text, status: status, contentType: reference.contentType,
            body: Array(bytes[(end + 1)...]))
        refusal.authenticated = reference.access == .private
        return refusal
    }

    private static func name(_ resource: ReferenceName) throws -> ReferenceName {
        try ReferenceName(NegativeEntryNames.start + resource.text)
    }
}

/// The sharing rules for the names of negative cache entries.
package struct NegativeEntryNames: NameSharing {
    fileprivate static let start = "missing/"

    package let prefix = start

    package init() {}

    package func kind(of name: ReferenceName) -> SharedName { .mutable }

    /// Returns the name of the negative entry for `name`, or nil if that would be too long.
    package static func entry(for name: ReferenceName) -> ReferenceName? {
        try? ReferenceName(start + name.text)
    }

    /// Returns the name that a negative entry is about, or nil if `name` is not a negative entry.
    package static func subject(of name: ReferenceName) -> ReferenceName? {
        guard name.text.hasPrefix(start) else { return nil }
        return try? ReferenceName(String(name.text.dropFirst(start.count)))
    }
}
