import Bandwidth
import NodeConfig
import NodeTrust
import Support
import Synchronization
import Upstream

/// A client node's way to the nodes of its site (Sources/Node/client-nodes.md, "Finding the site's nodes"). It uses one of
/// them until that fails, and then searches for another. A search asks for the profile, whose answer proves that the node
/// works and accepts the login, and names the other nodes.
package final class SiteNodes: Sendable {
    private struct Connections {
        var timeouts: UpstreamSettings
        var byAddress: [String: SiteNodeConnection] = [:]
    }

    /// How long a search waits for the node in use before it asks others.
    private static let preferredWait = Duration.milliseconds(400)
    /// How many others it asks then, and how long it waits for them before it broadcasts.
    private static let othersLimit = 7
    private static let othersWait = Duration.milliseconds(300)
    /// How long it waits after the broadcast.
    private static let lastWait = Duration.milliseconds(750)
    /// How much longer it waits for a node that is slow, but whose machine accepts connections.
    private static let overloadWait = Duration.seconds(4)
    /// During an outage, a request starts a search if the last one is this old, and waits this long for it.
    private static let searchInterval = Duration.milliseconds(500)
    private static let outageWait = Duration.milliseconds(300)
    /// How many nodes `consultAnotherNode` tries.
    private static let consultLimit = 3
    /// How long `currentEnrollment` waits for a slow node after the search.
    private static let refreshWait = Duration.seconds(10)

    package let selection: Watched<SiteNodeSelection>
    private let link: LinkBytes
    private let connections: Mutex<Connections>
    private let searches = SingleFlight<Int, Bool>()
    /// The addresses whose answer to a search is outstanding.
    private let pending = Watched<Set<String>>([])
    private let lastSearch = Mutex<ContinuousClock.Instant?>(nil)

    /// Returns nil unless this is a client node.
    /// - Parameter link: receives the traffic.
    package init?(_ configuration: NodeConfiguration, link: LinkBytes = LinkBytes()) {
        guard configuration.mode.isClientNode else { return nil }
        self.link = link
        selection = Watched(SiteNodeSelection(configuration.clientEnrollment))
        connections = Mutex(Connections(timeouts: configuration.upstream))
    }

    init(_ enrollment: ClientEnrollment, timeouts: UpstreamSettings) {
        link = LinkBytes()
        selection = Watched(SiteNodeSelection(enrollment))
        connections = Mutex(Connections(timeouts: timeouts))
    }

    package var status: SiteNodeSelection.Status { selection.value.status }

    /// Whether the last search has found no node that serves this one.
    package var isDown: Bool {
        switch status {
        case .unreachable, .removed: true
        case .unknown, .connected: false
        }
    }

    /// Applies the timeouts of a new configuration to later requests.
    package func configure(_ configuration: NodeConfiguration) {
        connections.withLock {
            if $0.timeouts != configuration.upstream { $0 = Connections(timeouts: configuration.upstream) }
        }
    }

    /// Asks the site's nodes for the profile.
    /// - Returns: the enrollment with that profile, or nil if this node was removed.
    /// - Throws: `CommandFailure` if no node answers.
    package func currentEnrollment() async throws -> ClientEnrollment? {
        await search()
        if case .unreachable = status {
            try await pending.wait(within: Self.refreshWait) { $0.isEmpty || !isDown }
        }
        try Task.checkCancellation()
        let current = selection.value
        guard case .unreachable(let reason) = current.status else {
            return current.status == .removed ? nil : current.enrollment
        }
        let site = current.enrollment?.profile.site ?? "the site"
        throw CommandFailure(.unavailable, "no node of \(site) answers: \(reason)")
    }

    // MARK: choosing a node

    /// Brings `status` up to date, as a request does.
    package func prepareRequest() async { _ = try? await connection() }

    /// Returns the connection to the node in use. During an outage it fails almost at once.
    func connection() async throws(UpstreamFailure) -> SiteNodeConnection {
        switch status {
        case .unknown:
            await search()
        case .unreachable where takeTurnToSearch():
            startSearch()
            _ = try? await selection.wait(within: Self.outageWait) { selection in
                if case .unreachable = selection.status { false } else { true }
            }
        case .connected, .unreachable, .removed: break
        }
        let name = SiteNodeConnection.name
        let current = selection.value
        switch current.status {
        case .connected(let address):
            guard let server = current.server else { throw .cancelled }
            return try connection(to: server, at: address)
        case .unreachable(let reason): throw .unreachable(upstream: name, reason: reason)
        case .removed: throw .unreachable(upstream: name, reason: "this machine was removed from the site")
        case .unknown: throw .cancelled
        }
    }

    /// Returns false if the node has stopped answering, so that a request to it should be given up.
    func isAlive(_ connection: SiteNodeConnection, silentFor span: Duration) async -> Bool {
        if connection.isActive(within: span) { return true }
        if status == .connected(address: connection.address) { await search() }
        return status == .connected(address: connection.address)
    }

    private func takeTurnToSearch() -> Bool {
        lastSearch.withLock { last in
            // A search that is waiting for silent nodes takes longer than the interval.
            let interval = searches.count == 0 ? Self.searchInterval : Self.searchInterval * 4
            if let last, .now - last < interval { return false }
            last = .now
            return true
        }
    }

    private func connection(to server: SiteServer, at address: String) throws(UpstreamFailure)
        -> SiteNodeConnection
    {
        guard let enrollment = selection.value.enrollment else { throw .cancelled }
        let credentials = SiteNodeConnection.Credentials(for: server, enrollment)
        return try connections.withLock { connections throws(UpstreamFailure) in
            if let known = connections.byAddress[address], known.credentials == credentials { return known }
            let created = try SiteNodeConnection(
                to: address, credentials, timeouts: connections.timeouts, link: link)
            connections.byAddress[address] = created
            return created
        }
    }

    // MARK: searching

    /// Returns once `status` is current, which takes less than two seconds unless a node is overloaded.
    func search() async { _ = try? await searches.run(0) { await self.runSearch() } }

    func startSearch() { searches.start(0) { await self.runSearch() } }

    private func runSearch() async -> Bool {
        selection.update { $0.beginSearch() }
        let isAnswered = await askNodes()
        selection.update { $0.endSearch() }
        lastSearch.withLock { $0 = .now }
        closeUnusedConnections()
        return isAnswered
    }

    private func closeUnusedConnections() {
        let current = status
        connections.withLock { connections in
            connections.byAddress = connections.byAddress.filter { current == .connected(address: $0.key) }
        }
    }

    /// Asks a node other than the one in use whom to trust.
    /// - Parameter turn: selects the node.
    func consultAnotherNode(turn: Int) async {
        let current = selection.value
        guard case .connected(let used) = current.status, let profile = current.enrollment?.profile else {
            return
        }
        let listed = profile.members.filter { $0.key == profile.sender }.compactMap(\.address)
        let others = current.addresses.filter { $0 != used && !listed.contains($0) }
        guard !others.isEmpty else { return }
        for offset in 0..<min(others.count, Self.consultLimit) {
            let answer = await self.profile(from: others[(turn + offset) % others.count])
            guard case .profile(let other, let sender) = answer else { continue }
            selection.update { $0.learn(from: other, of: sender) }
            break
        }
        if !selection.value.isSearching { closeUnusedConnections() }
    }

    private func askNodes() async -> Bool {
        guard let enrollment = selection.value.enrollment else { return false }
        let known = selection.value.addresses
        if await ask(known.prefix(1), wait: Self.preferredWait) { return true }
        if await ask(known.dropFirst().prefix(Self.othersLimit), wait: Self.othersWait) { return true }
        async let isOverloaded = isAnyListening(among: known.filter(pending.value.contains))
        let found = await SiteDiscovery.addresses(
            of: enrollment.tags, known: known, port: enrollment.profile.discoveryPort)
        if await ask(found + known.dropFirst(1 + Self.othersLimit), wait: Self.lastWait) { return true }
        guard await isOverloaded else { return false }
        return await ask([], wait: Self.overloadWait)
    }

    private func isAnyListening(among addresses: [String]) async -> Bool {
        let isListening = OneShot<Void>()
        for address in addresses {
            Task {
                if await SiteNodeConnection.isListening(at: address, within: Self.lastWait) {
                    isListening.fulfil(())
                }
            }
        }
        guard !addresses.isEmpty else { return false }
        return (try? await isListening.value(within: Self.lastWait)) != nil
    }

    /// Asks further nodes, and waits until any node of this search has answered or all have failed.
    /// - Returns: whether the search has a result.
    private func ask(_ addresses: some Sequence<String>, wait: Duration) async -> Bool {
        for address in addresses where selection.value.isSearching {
            guard pending.update({ $0.insert(address).inserted }) else { continue }
            // The task outlives the search, so that a slow node ends an outage when it answers.
            Task.detached {
                let answer = await self.profile(from: address)
                self.selection.update { $0.note(answer, from: address) }
                self.pending.update { _ = $0.remove(address) }
            }
        }
        _ = try? await pending.wait(within: wait) { $0.isEmpty || !selection.value.isSearching }
        return !selection.value.isSearching
    }

    private func profile(from address: String) async -> SiteNodeSelection.Answer {
        let current = selection.value
        guard let enrollment = current.enrollment else {
            return .failure("this machine's enrollment is corrupt")
        }
        // The open connection saves two handshakes. If it fails, another machine may have the address.
        if current.status == .connected(address: address), let server = current.server, server.proof != nil,
            server.objection(of: enrollment.trust) == nil
        {
            let answer = await profile(from: server, at: address)
            guard case .failure = answer else { return answer }
        }
        do {
            let server = try await SiteServer.identify(at: address, trust: enrollment.trust) {
                SiteServer(tag: enrollment.profile.tag, authority: enrollment.profile.certificate)
            }
            return await profile(from: server, at: address)
        } catch {
            return .failure(error.reason)
        }
    }

    /// A member that was upgraded after the signer of the login had gone does not know that signer. It signs a new login
    /// for that of release 0.6.0.
    private func requestProfile(from server: SiteServer, at address: String) async throws(UpstreamFailure)
        -> ClientProfile
    {
        do { return try await connection(to: server, at: address).profile() } catch {
            guard case .refused(let refusal) = error, refusal.status == 401, server.proof != nil,
                var enrollment = selection.value.enrollment, enrollment.trust?.acceptsLegacy == true,
                enrollment.signedLogin.take() != nil
            else { throw error }
            let credentials = SiteNodeConnection.Credentials(for: server, enrollment)
            let timeouts = connections.withLock { $0.timeouts }
            return try await SiteNodeConnection(to: address, credentials, timeouts: timeouts, link: link)
                .profile()
        }
    }

    private func profile(from server: SiteServer, at address: String) async -> SiteNodeSelection.Answer {
        do throws(UpstreamFailure) {
            return .profile(try await requestProfile(from: server, at: address), from: server)
        } catch {
            if case .refused(let refusal) = error, refusal.status == ClientProfile.removedStatus {
                return .removal
            }
            return .failure(error.reasonAtSite)
        }
    }
}
