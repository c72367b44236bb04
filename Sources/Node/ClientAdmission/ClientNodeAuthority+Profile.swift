import Access
import ClientConfig
import Glibc
import Gossip
import HTTPFront
import NodeConfig
import NodeTrust
import Support

extension ClientNodeAuthority {
    /// Returns the profile of the client node whose login a request carries. Client nodes use this to see
    /// whether a member is up, so it waits for no other node.
    package func profile(for request: Request) async throws(ClientRequestFailure) -> ClientProfile {
        try Self.checkTransport(of: request)
        guard let token = AccessRules.clientNodeToken(of: request) else {
            throw ClientRequestFailure(
                status: .unauthorized,
                description: "the login of a client node is required; run edgenode join with a client token")
        }
        return try await profile(of: try verify(token), request, isFirst: false)
    }

    /// Returns the first profile of a client node. Admitting one changes nothing on this node.
    func admit(_ join: ClientJoinRequest, _ request: Request) async throws(ClientRequestFailure) -> (
        ClientLogin, ClientProfile
    ) {
        let standing = try standing()
        let login: SignedLogin
        do { login = try standing.rules.admit(join, now: Int64(time(nil))) } catch {
            throw ClientRequestFailure(error, at: standing)
        }
        await updateMembers()
        var profile = try await profile(of: login, request, isFirst: true)
        if join.dryRun == true {
            profile.login = ""
            profile.signedLogin = nil
        }
        return (login.login, profile)
    }

    static func checkTransport(of request: Request) throws(ClientRequestFailure) {
        guard !request.isSecure else { return }
        throw ClientRequestFailure(
            status: .forbidden,
            description: "the tokens and logins of client nodes are accepted only over TLS")
    }

    /// - Parameter isFirst: whether to wait a few seconds for the head office's names, if this node lacks them.
    private func profile(of login: SignedLogin, _ request: Request, isFirst: Bool)
        async throws(ClientRequestFailure) -> ClientProfile
    {
        if !isInUse.value { isInUse.update { $0 = true } }
        let snapshot = state.withLock { $0 }
        let standing = try snapshot.standing.mapError { ClientRequestFailure($0) }.get()
        guard let environment = snapshot.environment, let identities = snapshot.identities else {
            throw ClientRequestFailure(status: .serviceUnavailable, description: "this node is stopping")
        }
        let configuration = environment.configuration
        let provider = try await Self.provider(in: environment, waitsForNames: isFirst)
        let setup = try await Self.setup(for: request, login: login.text, from: provider, environment.access)
        var profile = ClientProfile(
            site: standing.site, tag: standing.roster.tag, certificate: "", login: login.text,
            sender: "\(key.id)", setup: setup)
        profile.roster = standing.roster
        profile.signedLogin = login.text
        if let authority = standing.rules.legacy.first, let identity = identities.legacy.first {
            profile.tag = identity.tag
            profile.certificate = identity.authority
            profile.login = authority.seal(login.login)
        }
        profile.labels = configuration.provided.siteLabels
        profile.timeZone = configuration.siteProfile?.site.timeZone
        profile.discoveryPort = cluster?.gossip.port
        let databases = configuration.sumdbs.filter { setup.sumDatabases.map(\.name).contains($0.name) }
        profile.sumDatabasePatterns = Dictionary(
            databases.map { ($0.name, $0.patterns.patterns.map(\.text)) }
        ) { first, _ in first }
        var sources = configuration.configuredSources
        sources.registries = sources.registries.filter { name, servers in
            servers != [name] && setup.registries.contains { $0.name == name }
        }
        profile.sources = sources == ContentSources() ? nil : sources
        profile.isEnrolledSite = standing.isEnrolled
        profile.signers = Set((configuration.provided.signers + standing.signers).map(\.description))
            .sorted()
        // These have passed the member's own trial, unlike those that its profile merely offers.
        profile.settings = configuration.distributed.layers.profile.forClientNodes

        var addresses = snapshot.peers.addresses
        addresses["\(key.id)"] = ownAddress
        profile.members = Self.locating(standing.members, at: addresses)
        // A new machine may have the address of a removed one.
        let inUse = Set(profile.members.compactMap(\.address))
        profile.removedMembers = Self.locating(
            standing.removedMembers, at: addresses.filter { !inUse.contains($0.value) })
        return profile
    }

    private static func locating(_ members: [ClientProfile.Member], at addresses: [String: String])
        -> [ClientProfile.Member]
    {
        let located = members.map { member in
            (
                order: (try? NodeID(parsing: member.key))?.bytes ?? [],
                member: ClientProfile.Member(
                    key: member.key, name: member.name, address: addresses[member.key])
            )
        }
        return located.sorted { $0.order.lexicographicallyPrecedes($1.order) }.map(\.member)
    }

    private static func provider(in environment: Environment, waitsForNames: Bool)
        async throws(ClientRequestFailure) -> ClientSetupProvider
    {
        do throws(CommandFailure) {
            if !waitsForNames { try environment.configuration.checkHeadOfficeNames() }
            return try await environment.setup.withParentNames()
        } catch {
            throw ClientRequestFailure(status: .serviceUnavailable, description: error.message)
        }
    }

    /// Returns the registries and modules that the access rules give to a client node at the request's address.
    private static func setup(
        for request: Request, login: String, from provider: ClientSetupProvider, _ access: AccessRules
    ) async throws(ClientRequestFailure) -> ClientSetupInfo {
        var loggedIn = request
        loggedIn.headers["Authorization"] = "Bearer \(login)"
        let scope: AccessScope
        switch await access.scope(of: loggedIn) {
        case .success(let granted): scope = granted
        case .failure(let denial):
            let remedy =
                "a client node gets what the rules give to its address, \(request.client ?? "unknown")"
            throw ClientRequestFailure(status: denial.status, description: "\(denial.reason); \(remedy)")
        }
        var setup = provider.metadata(for: scope)
        // A client node needs none of the CAs and addresses that the script installs.
        setup.authority = nil
        setup.registryAuthority = nil
        setup.site = nil
        return setup
    }
}
