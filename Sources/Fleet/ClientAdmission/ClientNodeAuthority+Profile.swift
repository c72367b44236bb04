import Access
import ClientConfig
import FleetModel
import Glibc
import HTTPFront
import NodeConfig
import Support

extension ClientNodeAuthority {
    /// Returns the profile of the client node whose login a request carries.
    package func profile(for request: Request) async throws(ClientRequestFailure) -> ClientProfile {
        try Self.checkTransport(of: request)
        guard let token = AccessRules.clientNodeToken(of: request) else {
            throw ClientRequestFailure(
                status: .unauthorized,
                description: "the login of a client node is required; run edgenode join with a client token")
        }
        return try await profile(of: try verify(token).login, request)
    }

    /// Returns the first profile of a client node. Admitting one changes nothing on this node.
    func admit(_ join: ClientJoinRequest, _ request: Request) async throws(ClientRequestFailure) -> (
        ClientLogin, ClientProfile
    ) {
        let standing = try standing()
        let login: ClientLogin
        do { login = try standing.rules.admit(join, now: Int64(time(nil))) } catch {
            throw ClientRequestFailure(error, at: standing)
        }
        var profile = try await profile(of: login, request)
        if join.dryRun == true { profile.login = "" }
        return (login, profile)
    }

    static func checkTransport(of request: Request) throws(ClientRequestFailure) {
        guard !request.isSecure else { return }
        throw ClientRequestFailure(
            status: .forbidden,
            description: "the tokens and logins of client nodes are accepted only over TLS")
    }

    private func profile(of login: ClientLogin, _ request: Request) async throws(ClientRequestFailure)
        -> ClientProfile
    {
        // The first profile must list the peers too.
        if !isInUse.update({ exchange(&$0, with: true) }) { await updateMembers() }
        let snapshot = state.withLock { $0 }
        let standing = try snapshot.standing.mapError { ClientRequestFailure($0) }.get()
        guard let environment = snapshot.environment, let identity = snapshot.identities.first else {
            throw ClientRequestFailure(status: .serviceUnavailable, description: "this node is stopping")
        }
        let configuration = environment.configuration
        let token = standing.rules.current.seal(login)
        var profile = ClientProfile(
            site: standing.site, tag: identity.tag, certificate: identity.authority, login: token,
            sender: "\(key)", setup: try await Self.setup(for: request, login: token, in: environment))
        profile.labels = configuration.fleet.labels
        profile.timeZone = configuration.siteProfile?.site.timeZone
        profile.isEnrolledSite = standing.isEnrolled
        profile.signers = Set((configuration.fleet.trustedKeys + standing.signers).map(\.description))
            .sorted()
        // These have passed the member's own trial, unlike those that its profile merely offers.
        profile.settings = configuration.distributed.layers.profile.forClientNodes

        var addresses = snapshot.peers.addresses
        addresses["\(key)"] = ownAddress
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
        members.map { ClientProfile.Member(key: $0.key, name: $0.name, address: addresses[$0.key]) }
            .sorted { $0.key < $1.key }
    }

    /// Returns the registries and modules that the access rules give to a client node at the request's address.
    private static func setup(for request: Request, login: String, in environment: Environment)
        async throws(ClientRequestFailure) -> ClientSetupInfo
    {
        var loggedIn = request
        loggedIn.headers["Authorization"] = "Bearer \(login)"
        let scope: AccessScope
        switch await environment.access.scope(of: loggedIn) {
        case .success(let granted): scope = granted
        case .failure(let denial):
            let remedy =
                "a client node gets what the rules give to its address, \(request.client ?? "unknown")"
            throw ClientRequestFailure(status: denial.status, description: "\(denial.reason); \(remedy)")
        }
        let provider: ClientSetupProvider
        do { provider = try await environment.setup.withParentNames() } catch {
            throw ClientRequestFailure(status: .serviceUnavailable, description: error.message)
        }
        var setup = provider.metadata(for: scope)
        // A client node needs none of the CAs and addresses that the script installs.
        setup.authority = nil
        setup.registryAuthority = nil
        setup.site = nil
        return setup
    }
}
