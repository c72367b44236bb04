import FleetModel
import Glibc
import HTTPFront
import Logging
import NIOCore
import NodeConfig
import NodeEnvironment
import OCI
import Prefetch
import Support
import Synchronization
import Upstream

/// Keeps the records of a site's clients. It is idle on a node that is neither enrolled nor has an active rollout.
package final class ClientMonitor: Sendable {
    /// What an installed revision and its check depend on, besides the configuration.
    private struct Conditions: Equatable {
        let addresses: [String]
        let platforms: [Platform]
        let hasRemoteClients: Bool
    }

    private static let reviewInterval = Duration.seconds(3)
    /// How often the times of repeated requests are saved.
    private static let saveInterval = Duration.seconds(3600)

    /// Counts the events after which the installed revisions have to be checked again.
    package let changes = Watched(0)
    let table: Mutex<ClientTable>
    let listener = Mutex<SocketAddress?>(nil)
    /// The last result of each rollout's check.
    let checks = Mutex<[String: ReleaseCheck.Outcome]>([:])
    /// Authenticates the requests of `ReleaseCheck`.
    let checkSecret = Base64.encode((0..<24).map { _ in UInt8.random(in: 0...255) })
    /// Mirrors of the table's state, which spare most requests its lock.
    let isActive = Atomic(false)
    let hasFailures = Atomic(false)
    private let settings: Mutex<NodeConfiguration>
    private let neighborPlatforms = Mutex<[String: [String]]>([:])
    private let key: String
    private let file: StateFile
    private let logger: Logger

    /// Blocks.
    /// - Parameter key: this node's public key.
    package init(directory: String, _ configuration: NodeConfiguration, key: String, logger: Logger) {
        let file = StateFile("\(directory)/clients.json")
        var stored = ClientTable.Stored()
        do { stored = try file.read(ClientTable.Stored.self) ?? stored } catch {
            logger.error("\(file.path) is corrupt; clients are unknown until their next request: \(error)")
        }
        table = Mutex(ClientTable(stored))
        settings = Mutex(configuration)
        self.file = file
        self.key = key
        self.logger = logger
        readAddresses()
        update { _ in }
    }

    var configuration: NodeConfiguration { settings.withLock { $0 } }
    var now: Int64 { Int64(time(nil)) }

    package func configure(_ configuration: NodeConfiguration) { settings.withLock { $0 = configuration } }

    /// Tells the check of rollouts where clients connect.
    package func setListeners(_ addresses: [SocketAddress]) { listener.withLock { $0 = addresses.first } }

    /// Has the installed revisions checked again, after the listener's responder or certificate has changed.
    package func recheck() { changes.update { $0 += 1 } }

    /// Changes the table, and keeps the mirrors of its state current.
    func update(_ change: (inout ClientTable) -> Void) {
        let isEnrolled = settings.withLock { $0.mode.isEnrolled }
        table.withLock { table in
            change(&table)
            isActive.store(isEnrolled || !table.revisions.isEmpty, ordering: .relaxed)
            hasFailures.store(!table.stored.failures.isEmpty, ordering: .relaxed)
        }
    }

    // MARK: rollouts

    /// Attributes pulls to a rollout's active revision from now on.
    /// - Parameter isNew: whether the revision becomes active now.
    package func watch(
        _ active: Rollout.Content, after previous: Rollout.Content?, of rollout: String, isNew: Bool,
        _ prefetcher: Prefetcher
    ) async {
        let hostedName = HostedName(configuration, prefetcher.directory)
        let revision = await WatchedRevision(
            active, after: previous, hostedName: hostedName?.text, prefetcher)
        update { $0.watch(revision, of: rollout, isNew: isNew) }
    }

    package func stopWatching(_ rollout: String) {
        update { $0.watch(nil, of: rollout, isNew: false) }
        checks.withLock { $0[rollout] = nil }
    }

    /// Returns the number of clients that have pulled a rollout's active revision, or nil if it is unknown.
    package func clientCount(of rollout: String) -> Int? { table.withLock { $0.clientCount(of: rollout) } }

    /// Nil while the monitor is idle.
    package var failedPulls: [FailedPull]? {
        isActive.load(ordering: .relaxed) ? table.withLock { $0.stored.failures.summary(at: now) } : nil
    }

    package var problems: [String] {
        isActive.load(ordering: .relaxed) ? table.withLock { $0.problems(at: now) } : []
    }

    /// The one of `problems` that names the clients with the script of an earlier release.
    package var scriptProblem: String? { table.withLock { $0.scriptProblem(at: now) } }

    // MARK: platforms

    /// The platforms of this node's own clients. They may include the node's, which a neighbor may not share.
    package var clientPlatforms: [String] {
        let own = ClientPlatforms.name(of: .ofThisMachine)
        return table.withLock { table in
            table.platforms(besides: own, at: now)
                + table.usedPlatforms(at: now).filter { $0 == own }.prefix(1)
        }
    }

    /// Records the `clientPlatforms` of another node of the site, whose clients come here when it fails.
    package func setPlatforms(_ names: [String], ofNeighbor node: String) {
        let valid = names.compactMap { Platform(parsing: $0) }.compactMap(ClientPlatforms.name)
        neighborPlatforms.withLock { $0[node] = valid }
    }

    /// The platforms that rollouts fetch.
    package var platforms: [Platform] {
        let listed = settings.withLock { $0.fleet.listedPlatforms }
        guard listed.isEmpty else { return listed }
        let others = neighborPlatforms.withLock { $0.sorted { $0.key < $1.key }.flatMap(\.value) }
        var seen: Set = [ClientPlatforms.name(of: .ofThisMachine)]
        let names = (clientPlatforms + others).filter { seen.insert($0).inserted }
        return [.ofThisMachine]
            + names.prefix(ClientTable.platformLimit).sorted().compactMap { Platform(parsing: $0) }
    }

    // MARK: settings

    /// Records the settings that a client has received.
    /// - Parameter nodes: the URLs at which it will look for nodes.
    package func noteSettings(sentTo request: Request, nodes: [String], registries: [String]) {
        guard isActive.load(ordering: .relaxed), request.remoteAddress != nil, let client = request.client
        else {
            return
        }
        let contact = ClientContact(query: request.query)
        let hosts = nodes.compactMap { try? UpstreamURL(parsing: $0).origin.host }
        update { $0.noteSettings(contact, from: client, hosts: hosts, registries: registries, at: now) }
    }

    package func noteUninstall(by request: Request) {
        guard let client = request.client else { return }
        update { $0.noteUninstall(ClientContact(query: request.query), from: client) }
    }

    // MARK: reviewing

    /// Follows the node's addresses, and saves the records, until the task is cancelled.
    package func run() async {
        var saved = table.withLock { $0.stored }
        var savedAt = ContinuousClock.now
        var last = conditions
        var isFailing = false
        func save(isDue: Bool) async {
            let stored = table.withLock { $0.stored }
            guard stored != saved, isDue || stored.differsEssentially(from: saved) else { return }
            do {
                try await file.save(json: stored)
                saved = stored
                savedAt = .now
                isFailing = false
            } catch {
                if !isFailing { logger.error("failed to save the records of the clients: \(error)") }
                isFailing = true
            }
        }
        await PeriodicTask.run(every: Self.reviewInterval, starting: .afterInterval) {
            if isActive.load(ordering: .relaxed) { try? await StateFile.onThread { self.readAddresses() } }
            update { $0.review(at: now) }
            let current = conditions
            if exchange(&last, with: current) != current { recheck() }
            await save(isDue: .now - savedAt >= Self.saveInterval)
        }
        await save(isDue: true)
    }

    private var conditions: Conditions {
        Conditions(
            addresses: table.withLock { $0.addresses.own }, platforms: platforms,
            hasRemoteClients: knownClients.contains { $0 != SiteAddresses.local })
    }

    /// The addresses of the clients, the most recently seen first.
    var knownClients: [String] {
        let confirmed = table.withLock { $0.stored.clients.filter(\.value.isConfirmed).mapValues(\.lastSeen) }
        return confirmed.sorted { ($1.value, $0.key) < ($0.value, $1.key) }.map(\.key)
    }

    /// Blocks.
    private func readAddresses() {
        let configuration = self.configuration
        var addresses = SiteAddresses()
        addresses.own = NetworkInterfaces.outward(NetworkInterfaces.addresses).sorted()
        addresses.peers = (configuration.siteProfile?.site.nodes ?? []).filter { $0.key != key }
            .compactMap(\.address).compactMap { try? UpstreamURL(parsing: "https://\($0)").origin.host }
        addresses.mappedNames = configuration.headOfficeHosts.map(\.description)
        // The address of a pod changes at every restart, and its clients do not depend on it.
        addresses.tracksPulls = configuration.mode.isEnrolled && getenv("KUBERNETES_SERVICE_HOST") == nil
        table.withLock { [addresses] in $0.addresses = addresses }
    }
}
