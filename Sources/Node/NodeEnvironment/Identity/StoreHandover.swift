import Access
import ChunkStore
import Glibc
import GoModule
import Logging
import NodeConfig
import OCI
import Support

/// Keeps a change of the node's identity from giving its private content new readers (Sources/Node/identity.md).
package struct StoreHandover: Sendable {
    /// The node's membership in a cluster that admits by invitation.
    package enum Membership: Sendable {
        case absent
        case member(cluster: String)
        case unreadable
    }

    private static let retryInterval = Duration.seconds(5)

    private let configuration: NodeConfiguration
    private let folder: DataDirectory
    private let record: StoreOwnerRecord
    /// Nil if the node's files do not tell. It then has no readers besides those of its own configuration.
    private let owner: StoreOwner?

    /// Blocks.
    package init(_ configuration: NodeConfiguration, membership: Membership) {
        self.configuration = configuration
        folder = DataDirectory(configuration.node.dataDirectory)
        record = StoreOwnerRecord(in: folder)
        switch (configuration.mode.site, membership) {
        case (.client(let enrollment), _): owner = .client(key: enrollment.key)
        case (.corruptClient, _):
            if case .client = record.owner { owner = record.owner } else { owner = .client(key: nil) }
        case (.enrolled(let enrollment), _): owner = .site(id: enrollment.profile.site.id)
        case (.corrupt, _), (.absent, .unreadable): owner = nil
        case (.absent, .member(let id)):
            owner = record.movedClusters?[id] ?? (id == record.createdCluster ? .machine : .cluster(id: id))
        case (.absent, .absent): owner = .machine
        }
    }

    /// Records the present identity as the owner of a store that has none, as after an upgrade. Call it before the
    /// identity changes. Blocks.
    package func recordOwner() throws(CommandFailure) {
        guard record.owner == nil, access(folder.store, F_OK) == 0 else { return }
        do { try save(owner ?? .unknown) } catch { throw failure(saving: error) }
    }

    /// The same at a start, which changes no identity. Damaged files therefore leave the record for a later start.
    package func recordKnownOwner() throws(CommandFailure) {
        if owner != nil { try recordOwner() }
    }

    /// Makes the present identity that of a member of another cluster too, so that moving there neither withholds content
    /// nor restores any. Blocks.
    package func keepOwner(inCluster id: String) throws(CommandFailure) {
        try recordOwner()
        guard let owner else { return }
        var current = StoreOwnerRecord(in: folder)
        current.movedClusters = (current.movedClusters ?? [:]).merging([id: owner]) { $1 }
        do { try current.save(in: folder) } catch { throw failure(saving: error) }
    }

    private func failure(saving error: any Error) -> CommandFailure {
        CommandFailure(
            .cannotCreate, "cannot save \(folder.storeOwner): \(error); make the disk writable, and try again"
        )
    }

    /// Withholds the private content of the store's previous owner, and restores that of the present one. An interrupted
    /// call can be repeated. Call it before the store is used.
    package func perform(in store: ChunkStore, logger: Logger) async throws {
        await CachedSources.follow(configuration, in: store, logger: logger)
        guard let owner else { return }
        if let previous = record.owner, previous != owner {
            let isExposed = exposure(from: previous, to: owner)
            let count = try await store.withhold(for: previous.tag) {
                $0.access == .private && Self.subject(of: $0.name).map(isExposed) == true
            }
            if count > 0 {
                logger.notice(
                    "withheld the private content from before the node joined or left; clients fetch it again, or you can import it again",
                    metadata: ["names": "\(count)"])
            }
        }
        if record.owner != owner, await !commit(owner, in: store, logger: logger) {
            Task {
                await PeriodicTask.run(after: Self.retryInterval) {
                    await commit(owner, in: store, logger: nil) ? nil : Self.retryInterval
                }
            }
        }
        do {
            let count = try await store.restoreWithheld(of: owner.tag)
            if count > 0 {
                logger.notice("restored withheld private content", metadata: ["names": "\(count)"])
            }
        } catch {
            logger.warning("failed to restore withheld private content; the next start tries again: \(error)")
        }
    }

    /// Saves the new owner once no restart can undo the withholding.
    /// - Returns: false if that must be tried again.
    private func commit(_ owner: StoreOwner, in store: ChunkStore, logger: Logger?) async -> Bool {
        do {
            if record.owner != nil { try await store.commitDurably() }
            try await StateFile.onThread { try save(owner) }
        } catch StoreError.closed {
            // The next start repeats the handover.
        } catch {
            logger?.warning("failed to save \(folder.storeOwner); trying again: \(error)")
            return false
        }
        return true
    }

    private func save(_ owner: StoreOwner) throws {
        var current = StoreOwnerRecord(in: folder)
        current.owner = owner
        try current.save(in: folder)
    }

    // MARK: selecting content

    private enum Subject {
        case resource(AccessResource)
        /// A name of content that cannot be parsed.
        case invalid
    }

    /// Returns the test for content that the change could give new readers.
    private func exposure(from previous: StoreOwner, to owner: StoreOwner) -> (Subject) -> Bool {
        var opened: [ContentPattern]?
        switch (previous, owner) {
        case (.cluster, .machine): return { _ in false }
        case (.machine, .site), (.cluster, .site):
            opened = try? configuration.contentOpenedBySite.map { try ContentPattern($0) }
        default: break
        }
        let registries = configuration.registry.hosted
        let modules = configuration.go.hosted
        return { subject in
            guard case .resource(let resource) = subject else { return true }
            // The tables of hosted content name its readers.
            let isHosted =
                switch resource {
                case .repository(let repository):
                    registries.contains { $0.host == repository.registry }
                case .module(let path): modules.contains { $0.modules.matches(path) }
                case .registry, .node: false
                }
            return !isHosted && opened?.contains { $0.matches(resource) } != false
        }
    }

    /// Returns nil for a name that is never served, such as a queued push or a pinned checksum.
    private static func subject(of name: ReferenceName) -> Subject? {
        let parts = name.text.split(separator: "/", maxSplits: 1)
        guard parts.count == 2 else { return nil }
        switch parts[0] {
        case "oci", "oci-former", "oci-part", "oci-subject", "oci-tags", "oci-referrers":
            let repository = RepositoryKey("\(Repository.prefix)\(parts[1])@")?.value
            return repository.map { .resource(.repository($0)) } ?? .invalid
        case "go": return module(in: parts[1])
        case "sumdb":
            return parts[1].firstRange(of: "/lookup/").map { module(in: parts[1][$0.upperBound...]) }
        default: return nil
        }
    }

    private static func module(in text: Substring) -> Subject {
        (try? ModulePath(String(text.prefix { $0 != "@" }))).map { .resource(.module($0)) } ?? .invalid
    }
}
