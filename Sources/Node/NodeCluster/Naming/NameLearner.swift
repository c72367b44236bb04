import GoModule
import Gossip
import HTTPFront
import Logging
import NodeConfig
import NodeEnvironment
import ProxyFront
import Routing
import Support
import Synchronization
import Upstream

/// Learns the names of the node's parents and peers, applies them to the running node, and persists them
/// (docs/reference/parents.md).
package final class NameLearner: NameChecker {
    /// The callbacks into the running node.
    package struct Server: Sendable {
        /// Applies the result of `table(for:)` to the node.
        package let apply: @Sendable () async throws -> Void
        /// Returns the node's content endpoints, or nil if the node still uses the given names.
        package let successor: @Sendable (NameTable) -> ContentEndpoints?

        package init(
            apply: @escaping @Sendable () async throws -> Void,
            successor: @escaping @Sendable (NameTable) -> ContentEndpoints?
        ) {
            (self.apply, self.successor) = (apply, successor)
        }
    }

    /// What the node has of one parent's name table.
    package struct ParentStatus: Sendable {
        package let parent: Upstream
        package let isComplete: Bool
        /// Whether the last request for the whole table succeeded.
        package let isCurrent: Bool
        /// Nil if there has been no request under the active configuration.
        package let lastFetch: ContinuousClock.Instant?
    }

    /// How long after startup cache misses wait for the node to find its peers.
    private static let seedContactTimeout = Duration.milliseconds(1500)

    private struct State {
        /// The names known at the last `update`.
        var known: LearnedNames
        /// The names that the node uses, and the names on disk.
        var applied: LearnedNames
        var stored: LearnedNames
        var parents: [ParentNames] = []
        /// The patterns that only the node's own `[[go.hosted]]` tables make private.
        var hosted: [ModulePattern] = []
        /// Their value at the last `apply`. A new one may get its first module before `known` has listed it as unpublished.
        var appliedHosted: [ModulePattern] = []
        var haveMembersChanged = false
        /// The encoded names last read from each member's record.
        var announced: [NodeID: [UInt8]] = [:]
        var server: Server?
    }

    package let localHop: RequestChain.Hop
    let salt: UInt32
    private let files: IdentityFiles
    private let cluster: ClusterRuntime?
    private let isPublished: @Sendable (ModulePattern) -> Bool
    private let logger: Logger
    private let started = ContinuousClock.now
    private let state: Mutex<State>
    private let isActive = Atomic(false)
    /// Counts the calls of `follow` and `noteModuleChange`.
    private let changeCount = Watched(0)
    private let updates = SingleFlight<Int, Bool>()

    /// Reads the stored names. A corrupt file that has no copy is moved aside.
    /// - Parameter isPublished: returns whether the node hosts a module that matches a pattern.
    package static func open(
        _ configuration: NodeConfiguration, key: NodeID, cluster: ClusterRuntime?, logger: Logger,
        isPublished: @escaping @Sendable (ModulePattern) -> Bool
    ) async -> NameLearner {
        let folder = DataDirectory(configuration.node.dataDirectory)
        let files = IdentityFiles(folder, logger: logger)
        var stored = LearnedNames()
        do { stored = try await DataDirectory.threads.get().run { try files.loadNames() } } catch {
            let location = DamagedFile.setAside(folder.names) ?? "nowhere"
            logger.error(
                "failed to read \(folder.names); registry and module names will be fetched again from parents and peers",
                metadata: ["reason": "\(error)", "kept": "\(location)"])
        }
        var known = stored
        if !configuration.isClusterMember { known.members = [:] }
        return NameLearner(
            State(known: known, applied: stored, stored: stored), files: files,
            localHop: RequestChain.Hop(id: key.short, name: configuration.node.shownName),
            salt: cluster?.nameSalt ?? HashedNames.salt(of: key), cluster: cluster, isPublished: isPublished,
            logger: logger)
    }

    private init(
        _ state: State, files: IdentityFiles, localHop: RequestChain.Hop, salt: UInt32,
        cluster: ClusterRuntime?, isPublished: @escaping @Sendable (ModulePattern) -> Bool,
        logger: Logger
    ) {
        self.state = Mutex(state)
        self.isPublished = isPublished
        (self.files, self.localHop, self.salt) = (files, localHop, salt)
        (self.cluster, self.logger) = (cluster, logger)
    }

    /// Returns the names of other nodes as they apply to a configuration.
    package func table(for configuration: NodeConfiguration) -> NameTable {
        var known = state.withLock { $0.known }
        known.unpublished = unpublished(among: configuration.go.onlyHosted)
        return known.table(for: configuration)
    }

    private func unpublished(among patterns: [ModulePattern]) -> [String]? {
        let texts = patterns.filter { !isPublished($0) }.map(\.text)
        return texts.isEmpty ? nil : texts
    }

    /// Like `table(for:)`, after asking the parents unless they were asked within the last second.
    package func fetchTable(for configuration: NodeConfiguration) async -> NameTable {
        _ = await check(NameCheck(maxAge: .seconds(1)), against: configuration.inherited)
        return table(for: configuration)
    }

    /// Switches to the parents of this configuration, and announces its names to the cluster.
    package func follow(_ configuration: NodeConfiguration, over transport: any UpstreamTransport) {
        let client = ParentNameClient(transport)
        let headOffice = configuration.mode.parents.compactMap { parent -> Upstream? in
            switch parent {
            case .enrollment(let upstream, _), .site(let upstream): upstream
            case .url, .cluster: nil
            }
        }
        state.withLock { state in
            state.hosted = configuration.go.onlyHosted
            let previous = state.parents
            let tables = state.known.parents
            for names in previous { names.use(client) }
            state.parents = configuration.parents.map { parent in
                previous.first { $0.parent == parent }
                    ?? ParentNames(
                        parent, client: client, table: tables[parent.base.description],
                        isHeadOffice: headOffice.contains(parent), localHop: localHop, logger: logger)
            }
        }
        changeCount.update { $0 += 1 }
        for warning in configuration.unknownNameWarnings { logger.warning("\(warning)") }
        guard let cluster else { return }
        let (bytes, omitted) = configuration.announcement(salt: salt, byteLimit: MemberRecord.namesByteLimit)
        cluster.gossip.announce(names: bytes)
        if !omitted.isEmpty {
            logger.warning(
                "cannot announce these registry and module names to peers; add them to the configuration file of every member",
                metadata: ["names": "\(omitted.joined(separator: ", "))"])
        }
    }

    /// Makes `run` check again which of the node's hosted patterns have a module.
    package func noteModuleChange() { changeCount.update { $0 += 1 } }

    /// - Parameter server: nil when the node is stopping.
    package func serve(_ server: Server?) { state.withLock { $0.server = server } }

    /// Applies the names that the node has learned, until the task is cancelled.
    package func run() async {
        await PeriodicTask.run(every: .seconds(1)) {
            let seen = changeCount.value
            await update()
            let hasSources =
                cluster != nil || state.withLock { !$0.parents.isEmpty }
            if !hasSources, !collect() { _ = try? await changeCount.wait { $0 != seen } }
        }
    }

    // MARK: the link

    package var parents: [ParentStatus] { state.withLock { $0.parents }.map(\.status) }

    /// Returns whether a client has sent a request since the last call.
    package func takeActivity() -> Bool { isActive.exchange(false, ordering: .relaxed) }

    /// Returns whether the names of a member have changed since the last call.
    package func takeMemberChange() -> Bool {
        state.withLock { exchange(&$0.haveMembersChanged, with: false) }
    }

    /// - Parameter isAnnounced: whether the table has changed, so that a request in flight may be too old. Such a table
    ///   is applied before this returns, and so before the node reports on the rollout that has changed it.
    package func fetchTable(of parent: Upstream, isAnnounced: Bool) async {
        let names = state.withLock { $0.parents }.first { $0.parent == parent }
        await names?.fetchTable(isAnnounced: isAnnounced)
        // Applying a table causes another poll, so `run` limits the rate for the polled ones.
        if isAnnounced { await update() }
    }

    // MARK: NameChecker

    package var mayWait: Bool { isContactingSeeds || state.withLock { !$0.parents.isEmpty } }

    package var failure: String { state.withLock { $0.parents }.map(\.failure).joined(separator: "; ") }

    package func noteActivity() {
        if !isActive.load(ordering: .relaxed) { isActive.store(true, ordering: .relaxed) }
    }

    package func check(_ check: NameCheck, against table: NameTable) async -> ContentEndpoints? {
        await PeriodicTask.run { isContactingSeeds ? .milliseconds(50) : nil }
        let parents = state.withLock { $0.parents }
        await withDiscardingTaskGroup { group in
            for names in parents { group.addTask { await names.check(check) } }
        }
        await update()
        return state.withLock { $0.server }?.successor(table)
    }

    private var isContactingSeeds: Bool {
        guard let cluster, cluster.hasSeeds, .now - started < Self.seedContactTimeout else { return false }
        return cluster.gossip.members.isEmpty
    }

    // MARK: applying and storing

    /// Collects the names that the parents and gossip have learned, and returns once they are applied.
    private func update() async {
        // An update that is already running may have started before the latest change.
        for _ in 0..<2 {
            guard collect() else { return }
            guard let result = try? await updates.run(0, { await self.apply() }), result.0 else { return }
        }
    }

    /// - Returns: whether any known names have not been applied yet.
    private func collect() -> Bool {
        let members = cluster?.gossip.members ?? []
        let refused = Set(cluster?.gossip.refused.map(\.node) ?? [])
        let unpublished = unpublished(among: state.withLock { $0.hosted })
        return state.withLock { state in
            state.known.unpublished = unpublished
            for names in state.parents {
                if let table = names.table { state.known.parents[names.parent.base.description] = table }
            }
            state.known.forgetParents(otherThan: state.parents.map(\.parent.base.description))
            let previous = state.known.members
            // A member that is unreachable or has left keeps its names; a revoked one loses them.
            for node in refused {
                state.announced[node] = nil
                state.known.members[node.description] = nil
            }
            for member in members where member.state == .alive || !refused.contains(member.node) {
                guard state.announced.updateValue(member.names, forKey: member.node) != member.names else {
                    continue
                }
                state.known.members[member.node.description] = try? HashedNames(parsing: member.names)
            }
            if state.known.members != previous { state.haveMembersChanged = true }
            return state.known != state.applied || state.hosted != state.appliedHosted
        }
    }

    /// - Returns: whether the new names were applied.
    private func apply() async -> Bool {
        let (known, stored, server, hosted) = state.withLock { ($0.known, $0.stored, $0.server, $0.hosted) }
        guard let server else { return false }
        do { try await server.apply() } catch {
            logger.error(
                "failed to apply the registry and module names learned from other nodes",
                metadata: ["reason": "\(error)"])
            return false
        }
        if known != stored {
            do {
                try await DataDirectory.threads.get().run { [files] in try files.save(known) }
                state.withLock { $0.stored = known }
            } catch {
                logger.error(
                    "failed to save the registry and module names learned from other nodes; recent changes will be lost on restart",
                    metadata: ["reason": "\(error)"])
            }
        }
        state.withLock { state in
            state.applied = known
            state.appliedHosted = hosted
        }
        return true
    }
}
