import FleetProblems
import Problems

/// The clients whose settings no longer fit.
extension ClientTable {
    private typealias Client = (address: String, record: ClientRecord)

    /// A client that was retired looks like one that is cut off, so the problem has to end some time.
    static let problemLifetime: Int64 = 14 * 86_400
    /// The time that a client which refreshes its settings gets to find the nodes again, or a registry.
    static let refreshGrace: Int64 = 600
    /// The most problems of one code whose cause the clients choose. Any device can claim many.
    static let groupLimit = 8

    func problems(at now: Int64) -> [Problem] {
        cutOffProblems(at: now) + registryProblems(at: now) + setupProblems(at: now)
            + outdatedScripts(at: now)
    }

    /// Returns the known clients of a rollout, if the access rules now refuse all of them and the node's own network too.
    ///
    /// Rules that keep guests out still admit one of those. If the node's own machine is a client, the rules may be meant
    /// for it alone, so only machines that were set up as clients count then.
    func lockedOutClients(of rollout: String, at now: Int64) -> String? {
        guard !addresses.own.isEmpty, !addresses.own.contains(where: { mayPull(rollout, from: $0, nil) })
        else {
            return nil
        }
        let known = stored.clients.filter {
            $0.value.isConfirmed && now - $0.value.lastSeen < Self.problemLifetime
        }
        let others = known.filter { $0.key != SiteAddresses.local }
        guard !others.contains(where: { mayPull(rollout, from: $0.key, $0.value) }) else { return nil }
        let servesItself = known[SiteAddresses.local] != nil
        let lockedOut = others.filter { address, record in
            let hasUsedRollout = record.pulled[rollout] != nil || !isClient(address)
            return hasUsedRollout && (!servesItself || record.settingsTime != nil)
        }
        guard !lockedOut.isEmpty else { return nil }
        return Self.list(lockedOut.sorted { $0.key < $1.key }.map { (address: $0.key, record: $0.value) })
    }

    /// The refresh never runs code from a node, so only the setup command can replace a client's script.
    private func outdatedScripts(at now: Int64) -> [Problem] {
        let affected = clients { record in
            let isOutdated = record.scriptVersion ?? 0 < ClientRecord.currentScriptVersion
            return record.settingsTime != nil && isOutdated && now - record.lastSeen < Self.problemLifetime
        }
        guard !affected.isEmpty else { return [] }
        return [
            Problem(.clientScriptOutdated, ["count": "\(affected.count)", "clients": Self.list(affected)])
        ]
    }

    private func cutOffProblems(at now: Int64) -> [Problem] {
        let affected = clients { record in
            guard let since = record.cutOffSince, now - since < Self.problemLifetime else { return false }
            return !record.refreshes || record.isSwitchedOn(at: since) && now - since >= Self.refreshGrace
        }
        return Self.groups(of: affected) { $0.nodes?.first }.map { address, group in
            Problem(
                .clientsCutOff, subject: address, ["count": "\(group.count)", "clients": Self.list(group)])
        }
    }

    private func registryProblems(at now: Int64) -> [Problem] {
        Set(stored.clients.values.flatMap(\.missingRegistries.keys)).sorted().compactMap {
            problem(withRegistry: $0, at: now)
        }
    }

    private func problem(withRegistry registry: String, at now: Int64) -> Problem? {
        /// Whether the node has sent settings without the registry although a rollout already needed it.
        func isNotOffered(to record: ClientRecord) -> Bool {
            guard let since = record.missingRegistries[registry] else { return false }
            return (record.settingsTime ?? 0) - since >= Self.refreshGrace
        }
        let affected = clients { record in
            guard let since = record.missingRegistries[registry] else { return false }
            guard record.refreshes else { return now - since < Self.problemLifetime }
            return record.isSwitchedOn(at: now) && isNotOffered(to: record)
        }
        guard !affected.isEmpty else { return nil }
        let count = "\(affected.count)"
        let list = Self.list(affected)
        if affected.contains(where: { isNotOffered(to: $0.record) }) {
            return Problem(.registryNotOffered, subject: registry, ["count": count, "clients": list])
        }
        return Problem(.clientRegistryMissing, subject: registry, ["count": count, "clients": list])
    }

    private func setupProblems(at now: Int64) -> [Problem] {
        let affected = clients { record in
            guard let failure = record.setupFailure else { return false }
            return record.refreshes ? record.isSwitchedOn(at: now) : now - failure.time < Self.problemLifetime
        }
        let failed = affected.filter { $0.record.setupFailure?.code != ClientContact.restartPending }
        let failures = Self.groups(of: failed) { $0.setupFailure?.reason }.map { reason, group in
            Problem(
                .clientSetupFailed, subject: group[0].address,
                ["count": "\(group.count)", "clients": Self.list(group), "reason": reason])
        }
        let waiting = affected.filter { $0.record.setupFailure?.code == ClientContact.restartPending }
        return Self.restartProblems(of: waiting) + failures
    }

    /// Only a client that refreshes its settings tells the node when dockerd has restarted.
    private static func restartProblems(of waiting: [Client]) -> [Problem] {
        let refreshing = waiting.filter { $0.record.refreshes }
        let others = waiting.filter { !$0.record.refreshes }
        var problems: [Problem] = []
        if !refreshing.isEmpty {
            problems.append(
                Problem(.restartPending, ["count": "\(refreshing.count)", "clients": list(refreshing)]))
        }
        if !others.isEmpty {
            problems.append(
                Problem(.restartUnconfirmed, ["count": "\(others.count)", "clients": list(others)]))
        }
        return problems
    }

    /// Returns the matching clients in the order of their addresses.
    private func clients(where isIncluded: (ClientRecord) -> Bool) -> [Client] {
        stored.clients.filter { $0.value.isConfirmed && isIncluded($0.value) && isClient($0.key) }
            .sorted { $0.key < $1.key }
            .map { (address: $0.key, record: $0.value) }
    }

    /// Groups the clients by their cause, the largest group first. The last of `groupLimit` groups also has the
    /// clients with further causes.
    private static func groups(of clients: [Client], by cause: (ClientRecord) -> String?)
        -> [(cause: String, clients: [Client])]
    {
        var groups: [String: [Client]] = [:]
        for client in clients {
            if let cause = cause(client.record) { groups[cause, default: []].append(client) }
        }
        let sorted = groups.sorted { ($1.value.count, $0.key) < ($0.value.count, $1.key) }
        var kept = sorted.prefix(groupLimit).map { (cause: $0.key, clients: $0.value) }
        for further in sorted.dropFirst(groupLimit) { kept[groupLimit - 1].clients += further.value }
        return kept
    }

    /// For example, `till-1 at 10.0.0.7, 10.0.0.8, ...`.
    private static func list(_ clients: [Client]) -> String {
        let names = clients.prefix(2).map { ($0.record.name.map { "\($0) at " } ?? "") + $0.address }
        return (names + (clients.count > names.count ? ["..."] : [])).joined(separator: ", ")
    }
}
