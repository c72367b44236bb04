/// The platforms that clients have declared or pulled, in the order of their first use (Sources/Node/clients.md).
///
/// Any device can claim a platform and have many addresses, so the number of clients decides nothing: an earlier claim
/// keeps its place until it is unused. Claims outlast the records of their clients, which a flood can evict.
struct PlatformClaims: Codable, Sendable, Equatable {
    private struct Claim: Codable, Sendable, Equatable {
        var platform: String
        /// False for a platform that the setup script has declared.
        var isPulled: Bool
        var time: Int64
        /// The number of revisions that have become active since.
        var revisions = 0
        /// The addresses of the first clients, by which the access rules are asked whether the claim counts.
        var clients: [String] = []
        /// The rollouts for which a client has made the claim with a login.
        var logins: [String] = []
    }

    /// The most platforms that the clients of a node add by declaring them, and also the most by pulling them.
    static let limit = 2
    private static let clientLimit = 16

    private var claims: [Claim] = []

    init() {}

    /// Takes over the platforms from the records of release 0.5.0, which preferred those with the most clients.
    init(_ records: [String: ClientRecord], at now: Int64) {
        let uses = records.flatMap { address, record in
            record.platforms.currentUses(at: now).map { (address: address, record: record, use: $0) }
        }
        let counts = Dictionary(grouping: uses, by: \.use.platform).mapValues { Set($0.map(\.address)).count }
        func rank(_ use: ClientPlatforms.Use, _ address: String) -> (Int, String, Int64, String) {
            (-counts[use.platform, default: 0], use.platform, use.time, address)
        }
        let ranked = uses.sorted { rank($0.use, $0.address) < rank($1.use, $1.address) }
        for (address, record, use) in ranked {
            note(
                use.platform, isPulled: use.index != nil, by: address, logins: Set(record.pulled.keys),
                at: use.time
            ) { _ in true }
        }
    }

    /// The claims without the times that every request changes.
    var essence: PlatformClaims {
        var essence = self
        for index in claims.indices { essence.claims[index].time = 0 }
        return essence
    }

    /// - Parameter isClient: whether an address still counts. One that does not gives way in a full list.
    mutating func note(
        _ platform: String, isPulled: Bool, by client: String, logins: Set<String>, at now: Int64,
        isClient: (String) -> Bool
    ) {
        let index = claims.firstIndex { $0.platform == platform && $0.isPulled == isPulled } ?? claims.count
        if index == claims.count { claims.append(Claim(platform: platform, isPulled: isPulled, time: now)) }
        claims[index].time = now
        claims[index].revisions = 0
        if !logins.isEmpty { claims[index].logins = logins.union(claims[index].logins).sorted() }
        guard !claims[index].clients.contains(client) else { return }
        if claims[index].clients.count >= Self.clientLimit {
            guard let former = claims[index].clients.firstIndex(where: { !isClient($0) }) else { return }
            claims[index].clients.remove(at: former)
        }
        claims[index].clients.append(client)
    }

    /// Forgets the pulls of a client that copies images. A full list stays, because it may lack other clients.
    mutating func withdrawPulls(of client: String) {
        for index in claims.indices
        where claims[index].isPulled && claims[index].clients.count < Self.clientLimit {
            claims[index].clients.removeAll { $0 == client }
        }
        claims.removeAll { $0.clients.isEmpty }
    }

    func isPulled(_ platform: String) -> Bool { claims.contains { $0.platform == platform && $0.isPulled } }

    mutating func noteNewRevision() {
        for index in claims.indices { claims[index].revisions += 1 }
    }

    mutating func expire(at now: Int64) {
        claims.removeAll { !ClientPlatforms.isCurrent(revisions: $0.revisions, age: now - $0.time) }
    }

    /// Chooses the platforms of the clients that may pull a release. Two declared platforms do not keep out one that
    /// is pulled, so up to twice `limit` are chosen.
    /// - Parameters:
    ///   - own: the node's platform, which does not count toward the limit.
    ///   - rollout: the name of the release, or nil for any.
    /// - Returns: the platforms in the order of their precedence, and those that exceed the limit.
    func choose(besides own: String?, for rollout: String?, mayPull: (String) -> Bool) -> (
        chosen: [String], excess: [String]
    ) {
        var (chosen, excess, pulled) = ([String](), [String](), Set<String>())
        for claim in claims {
            let hasLogin = rollout.map(claim.logins.contains) ?? !claim.logins.isEmpty
            guard hasLogin || claim.clients.contains(where: mayPull) else { continue }
            let hasRoom =
                claim.platform == own || chosen.count(where: { $0 != own }) < Self.limit
                || claim.isPulled && pulled.count < Self.limit
            if hasRoom, !chosen.contains(claim.platform) { chosen.append(claim.platform) }
            if !chosen.contains(claim.platform) {
                if !excess.contains(claim.platform) { excess.append(claim.platform) }
            } else if claim.isPulled, claim.platform != own {
                pulled.insert(claim.platform)
            }
        }
        return (chosen, excess.filter { !chosen.contains($0) })
    }
}
