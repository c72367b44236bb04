import Access
import FleetConfig
import FleetModel
import FleetProblems
import Glibc
import HTTPFront
import Logging
import NIOCore
import NodeConfig
import NodeEnvironment
import OCI
import Prefetch
import Problems
import Support
import Synchronization
import Upstream

/// Keeps the records of a site's clients. It is idle on a node that is neither enrolled nor has an active rollout.
package final class ClientMonitor: Sendable {
    /// What an installed revision and its check depend on, besides the configuration.
    private struct Conditions: Equatable {
        let addresses: [String]
        /// By rollout.
        let platforms: [String?: [Platform]]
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
    let manifests = Atomic(0)
    private let settings: Mutex<NodeConfiguration>
    private let audience: Mutex<ReleaseAudience>
    /// By rollout: the platforms of clients that its revision lacks, each with the reason.
    private let omittedPlatforms = Mutex<[String: [String: String]]>([:])
    /// As of the last review.
    private let knownPlatforms = Mutex<[Platform]>([])
    private let neighborPlatforms = Mutex<[String: [String]]>([:])
    private let key: String
    private let file: StateFile
    private let logger: Logger

    /// Blocks.
    /// - Parameter key: this node's public key.
    package init(
        directory: String, _ configuration: NodeConfiguration, access: AccessRules, key: String,
        logger: Logger
    ) {
        let file = StateFile("\(directory)/clients.json")
        var stored = ClientTable.Stored()
        do { stored = try file.read(ClientTable.Stored.self) ?? stored } catch {
            logger.error("\(file.path) is corrupt; clients are unknown until their next request: \(error)")
        }
        table = Mutex(ClientTable(stored, at: Int64(time(nil))))
        audience = Mutex(ReleaseAudience(access, releases: [:]))
        settings = Mutex(configuration)
        self.file = file
        self.key = key
        self.logger = logger
        readAddresses()
        update { _ in }
        logger.problems.watch(.site("clients")) { [weak self] in self?.problems ?? [] }
    }

    var configuration: NodeConfiguration { settings.withLock { $0 } }
    var access: AccessRules { audience.withLock { $0.access } }
    var now: Int64 { Int64(time(nil)) }

    /// Nil unless the node is enrolled.
    var siteNode: Problem.SiteNode? {
        guard let site = configuration.siteProfile?.site else { return nil }
        return Problem.SiteNode(site: site.name, node: site.nodes.first { $0.key == key }?.name ?? "")
    }

    package func configure(_ configuration: NodeConfiguration, access: AccessRules) {
        settings.withLock { $0 = configuration }
        changeAudience { ReleaseAudience(access, releases: $0.releases) }
    }

    private func changeAudience(_ change: (ReleaseAudience) -> ReleaseAudience) {
        audience.withLock { audience in
            let next = change(audience)
            audience = next
            table.withLock { $0.openRollouts = { next.rollouts(of: $0) } }
        }
    }

    private func setResources(_ resources: RolloutResources, of rollout: String) {
        changeAudience {
            ReleaseAudience($0.access, releases: $0.releases.merging([rollout: resources]) { $1 })
        }
    }

    /// Returns the rollouts that a request may pull only because of its login.
    func logins(of request: Request, from client: String, isServed: Bool = false) -> Set<String> {
        guard request.bringsCredentials || request.clientCertificate != nil else { return [] }
        let address = table.withLock { $0.addresses.key(of: client) }
        return audience.withLock { $0 }.rollouts(byLoginOf: request, from: address, isServed: isServed)
    }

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
        resources: RolloutResources, _ prefetcher: Prefetcher
    ) async {
        let hostedName = HostedName(configuration, prefetcher.directory)
        let revision = await WatchedRevision(
            active, after: previous, hostedName: hostedName?.text, prefetcher)
        setResources(resources, of: rollout)
        update { $0.watch(revision, of: rollout, isNew: isNew) }
    }

    package func stopWatching(_ rollout: String) {
        update { $0.watch(nil, of: rollout, isNew: false) }
        setResources([:], of: rollout)
        checks.withLock { $0[rollout] = nil }
        setOmittedPlatforms([:], of: rollout)
    }

    /// Returns the number of clients that have pulled a rollout's active revision, or nil if it is unknown.
    package func clientCount(of rollout: String) -> Int? { table.withLock { $0.clientCount(of: rollout) } }

    /// Returns the known clients of a rollout, if the access rules have locked all of them out.
    package func lockedOutClients(of rollout: String) -> String? {
        table.withLock { $0.lockedOutClients(of: rollout, at: now) }
    }

    /// The number of manifests that clients have received from this process.
    package var manifestCount: Int { manifests.load(ordering: .relaxed) }

    /// Nil while the monitor is idle.
    package var failedPulls: [FailedPull]? {
        guard isActive.load(ordering: .relaxed) else { return nil }
        let current = table.withLock { $0 }
        let node = siteNode
        return current.stored.failures.filter { current.isClient($0) }.summary(at: now).map {
            $0.worded(for: node)
        }
    }

    private var problems: [Problem] {
        isActive.load(ordering: .relaxed) ? table.withLock { $0.problems(at: now) } + platformProblems : []
    }

    // MARK: platforms

    /// - Parameter resources: the content of a release. Without any, every client counts.
    private func chosenPlatforms(for rollout: String?, _ resources: RolloutResources) -> (
        chosen: [String], excess: [String]
    ) {
        let (audience, claims) = (audience.withLock { $0 }, table.withLock { $0.stored.platforms })
        return (claims ?? PlatformClaims()).choose(
            besides: ClientPlatforms.name(of: .ofThisMachine), for: rollout
        ) {
            resources.isEmpty || audience.mayPull(resources, from: $0)
        }
    }

    /// The platforms of this node's own clients. They may include the node's, which a neighbor may not share.
    /// Without an active release there are none, because the node cannot tell its clients from other callers.
    package var clientPlatforms: [String] {
        let resources = audience.withLock { $0 }.resources
        return resources.isEmpty ? [] : chosenPlatforms(for: nil, resources).chosen
    }

    /// Records the `clientPlatforms` of another node of the site, whose clients come here when it fails.
    package func setPlatforms(_ names: [String], ofNeighbor node: String) {
        let valid = names.compactMap { Platform(parsing: $0) }.compactMap(ClientPlatforms.name)
        neighborPlatforms.withLock { $0[node] = valid }
    }

    /// Returns the platforms that a release is fetched for besides those of `FleetSettings.platforms`, in the order of
    /// their precedence. Each node of the site limits those of its own clients.
    package func addedPlatforms(for rollout: String?, _ resources: RolloutResources) -> [Platform] {
        guard settings.withLock({ $0.fleet.listedPlatforms.isEmpty }) else { return [] }
        let others = neighborPlatforms.withLock { $0.sorted { $0.key < $1.key }.flatMap(\.value) }
        var seen: Set = [ClientPlatforms.name(of: .ofThisMachine)]
        return (chosenPlatforms(for: rollout, resources).chosen + others).filter { seen.insert($0).inserted }
            .compactMap { Platform(parsing: $0) }
    }

    /// The `addedPlatforms` of all releases, including those that are not active yet. They may repeat.
    package var allAddedPlatforms: [Platform] { knownPlatforms.withLock { $0 } }

    /// Returns the platforms that the clients of a release pull, if `FleetSettings.platforms` keeps them from being added.
    package func unlistedPlatforms(for rollout: String, _ resources: RolloutResources) -> [Platform] {
        guard settings.withLock({ !$0.fleet.listedPlatforms.isEmpty }) else { return [] }
        return usedPlatforms(of: rollout, resources)
    }

    /// The platforms of this node's clients. If the configuration chooses the platforms, a declared one does not count.
    private func usedPlatforms(of rollout: String, _ resources: RolloutResources) -> [Platform] {
        let isListed = settings.withLock { !$0.fleet.listedPlatforms.isEmpty }
        let claims = table.withLock { $0.stored.platforms }
        return chosenPlatforms(for: rollout, resources).chosen
            .filter { !isListed || claims?.isPulled($0) == true }.compactMap { Platform(parsing: $0) }
    }

    /// By rollout: the platforms of clients for which its images were not built, each with the reason.
    ///
    /// A revision may have images for different machines, and so may a site's rollouts. A platform is therefore missing
    /// only if an image has dropped it, or if no image at the site has it.
    private var unbuiltPlatforms: [String: [String: String]] {
        let revisions = table.withLock { $0.revisions }
        var unbuilt: [String: [String: String]] = [:]
        for (rollout, resources) in audience.withLock({ $0 }).releases where !resources.isEmpty {
            guard let revision = revisions[rollout], !revision.platforms.manifests.isEmpty else { continue }
            for platform in usedPlatforms(of: rollout, resources) {
                var reason: String?
                if let name = revision.platforms.repository(
                    thatDropped: platform, since: revision.earlierPlatforms)
                {
                    reason = "\(name) is no longer built for it"
                } else if !revisions.values.contains(where: { $0.platforms.offers(platform) }) {
                    reason = "none of the images is built for it"
                }
                unbuilt[rollout, default: [:]]["\(platform)"] = reason
            }
        }
        return unbuilt
    }

    /// Records why a rollout is complete without some of the `addedPlatforms`.
    package func setOmittedPlatforms(_ reasons: [String: String], of rollout: String) {
        omittedPlatforms.withLock { $0[rollout] = reasons.isEmpty ? nil : reasons }
    }

    private var platformProblems: [Problem] {
        let missing = omittedPlatforms.withLock { $0 }.merging(unbuiltPlatforms) { omitted, unbuilt in
            omitted.merging(unbuilt) { $1 }
        }
        var problems = missing.flatMap { rollout, reasons in
            reasons.map { platform, reason in
                Problem(
                    .platformOmitted, subject: "\(rollout) \(platform)",
                    ["rollout": rollout, "platform": platform, "reason": reason])
            }
        }.mostSevereFirst
        let resources = audience.withLock { $0 }.resources
        let excess = chosenPlatforms(for: nil, resources).excess
        if !resources.isEmpty, !excess.isEmpty, settings.withLock({ $0.fleet.listedPlatforms.isEmpty }) {
            problems.append(Problem(.tooManyPlatforms, ["platforms": excess.joined(separator: ", ")]))
        }
        return problems
    }

    // MARK: settings

    /// The registries from which clients pull the images of the active revisions.
    package var neededRegistries: Set<String> {
        table.withLock { Set($0.revisions.values.flatMap(\.registries)) }
    }

    /// Records the settings that a client has received.
    /// - Parameter nodes: the URLs at which it will look for nodes.
    package func noteSettings(sentTo request: Request, nodes: [String], registries: [String]) {
        guard isActive.load(ordering: .relaxed), request.remoteAddress != nil, let client = request.client
        else {
            return
        }
        let contact = ClientContact(query: request.query)
        let hosts = nodes.compactMap { try? UpstreamURL(parsing: $0).origin.host }
        let logins = logins(of: request, from: client)
        update {
            $0.noteSettings(
                contact, from: client, logins: logins, hosts: hosts, registries: registries, at: now)
        }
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
        knownPlatforms.withLock { [last] in $0 = last.platforms.values.flatMap(\.self) }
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
            knownPlatforms.withLock { $0 = current.platforms.values.flatMap(\.self) }
            if exchange(&last, with: current) != current { recheck() }
            await save(isDue: .now - savedAt >= Self.saveInterval)
        }
        await save(isDue: true)
    }

    private var conditions: Conditions {
        // The entry without a name is for the rollouts that have no active revision yet.
        var platforms: [String?: [Platform]] = [nil: addedPlatforms(for: nil, [:])]
        for (rollout, resources) in audience.withLock({ $0 }).releases {
            platforms[rollout] = addedPlatforms(for: rollout, resources)
        }
        return Conditions(addresses: table.withLock { $0.addresses.own }, platforms: platforms)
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
