import ChunkStore
import Logging
import PeerExchange
import Support
import Upstream

/// Persists upstream's "not found" responses in the store, to serve them while no upstream is reachable.
///
/// To find a package, the go command requests every prefix of its path as a module, and continues only if all
/// other prefixes are "not found". Without this cache, an offline node could not serve a module that it has
/// cached in full. Cached content takes precedence over a negative entry and removes it, because the content
/// may later be evicted.
package struct PersistentNegativeCache: Sendable {
    /// The maximum size of a stored error body, in bytes. Public proxies send less than half of this.
    static let bodyLimit = 1024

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
        guard refusal.body.count <= Self.bodyLimit else { return }
        do {
            let bytes = Array("\(refusal.status)\n".utf8) + refusal.body
            let name = try Self.name(resource)
            let digest = Digest(of: bytes)
            if let cached = try await coordinator.store.reference(name), cached.digest == digest,
                !cached.isFromPeers,
                cached.access == .private || !isPrivate
            {
                return
            }
            let now = coordinator.clock.now
            let reference = Reference(
                name: name, digest: digest, size: Int64(bytes.count), learned: now, checked: now,
                origin: .upstream(refusal.upstream), contentType: refusal.contentType,
                access: isPrivate || refusal.authenticated ? .private : .public)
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
    package func last(of resource: ReferenceName) async -> UpstreamErrorResponse? {
        guard let name = try? Self.name(resource), let cached = await coordinator.content(name),
            case .bytes(let bytes) = cached.object.body
        else { return nil }
        return Self.refusal(bytes, cached.reference)
    }

    /// Returns the "not found" response that peers' upstreams gave for a name, if their statements are
    /// trusted, and stores it.
    /// - Parameter isPrivate: whether the name is private on this node. A public statement then comes from an
    ///   upstream other than the one that has the resource, and is ignored.
    package func stated(of resource: ReferenceName, isPrivate: Bool) async -> UpstreamErrorResponse? {
        guard let peers = coordinator.peers, let name = try? Self.name(resource),
            case .believed(let statement) = await peers.resolveName(name),
            statement.reference.access == .private || !isPrivate
        else { return nil }
        var reference = statement.reference
        reference.origin = statement.origin
        let ask = ContentRequest(.blob(reference.digest), under: name)
        // The body is preceded by the status code.
        guard let file = await peers.whole(ask, limit: Self.bodyLimit + 4, of: statement) else { return nil }
        guard Digest(reference.digest.algorithm, of: file.bytes) == reference.digest else {
            await peers.sentBadData(file.peer, what: "digest mismatch for \(ask)")
            return nil
        }
        guard let refusal = Self.refusal(file.bytes, reference), refusal.isNotFound else { return nil }
        do { try await coordinator.store.keep(file.bytes, as: reference, sync: false) } catch {
            logger.debug("failed to cache the response of \(reference.origin) for \(resource): \(error)")
        }
        return refusal
    }

    private static func refusal(_ bytes: [UInt8], _ reference: Reference) -> UpstreamErrorResponse? {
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

    /// Returns the name that a negative entry is about, or nil if `name` is not a negative entry.
    static func subject(of name: ReferenceName) -> ReferenceName? {
        guard name.text.hasPrefix(start) else { return nil }
        return try? ReferenceName(String(name.text.dropFirst(start.count)))
    }
}
