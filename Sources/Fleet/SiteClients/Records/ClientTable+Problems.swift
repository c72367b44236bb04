import Support

/// The clients whose settings no longer fit, each kind with its remedy.
extension ClientTable {
    /// A client that was retired looks like one that is cut off, so the problem has to end some time.
    static let problemLifetime: Int64 = 14 * 86_400
    /// The time that a client which refreshes its settings gets to find the nodes again, or a registry.
    static let refreshGrace: Int64 = 600

    private static let setupCommand = "the setup command that `edgenode tls show` prints on the node"

    func problems(at now: Int64) -> [String] {
        [cutOffProblem(at: now), registryProblem(at: now), setupProblem(at: now), scriptProblem(at: now)]
            .compactMap(\.self)
    }

    /// The refresh never runs code from a node, so only the setup command can replace a client's script.
    func scriptProblem(at now: Int64) -> String? {
        let affected = clients { record in
            record.settingsTime != nil && record.scriptVersion ?? 0 < ClientRecord.currentScriptVersion
                && now - record.lastSeen < Self.problemLifetime
        }
        guard !affected.isEmpty else { return nil }
        return "\(Self.subject(affected)) must be set up again, because docker 29 bypasses the node with the "
            + "settings of an earlier release; run there \(Self.setupCommand)"
    }

    private func cutOffProblem(at now: Int64) -> String? {
        let affected = clients { record in
            guard let since = record.cutOffSince, now - since < Self.problemLifetime else { return false }
            return !record.refreshes || record.isSwitchedOn(at: since) && now - since >= Self.refreshGrace
        }
        guard let address = affected.first?.record.nodes?.first else { return nil }
        return "\(Self.subject(affected)) cannot pull, because no node has the address \(address) any more; "
            + "give the node that address again, or run on each client \(Self.setupCommand)"
    }

    private func registryProblem(at now: Int64) -> String? {
        /// Whether the node has sent settings without the registry although a rollout already needed it.
        func isNotOffered(to record: ClientRecord, since: Int64) -> Bool {
            (record.settingsTime ?? 0) - since >= Self.refreshGrace
        }
        for registry in Set(stored.clients.values.flatMap(\.missingRegistries.keys)).sorted() {
            let affected = clients { record in
                guard let since = record.missingRegistries[registry] else { return false }
                guard record.refreshes else { return now - since < Self.problemLifetime }
                return record.isSwitchedOn(at: now) && isNotOffered(to: record, since: since)
            }
            guard !affected.isEmpty else { continue }
            let isOffered = !affected.contains {
                isNotOffered(to: $0.record, since: $0.record.missingRegistries[registry] ?? now)
            }
            return
                "\(Self.subject(affected)) cannot pull from \(registry) through the node, but a rollout needs it; "
                + (isOffered ? "" : "add a [[registry.upstream]] with that name on the node, and ")
                + "run on each client \(Self.setupCommand)"
        }
        return nil
    }

    private func setupProblem(at now: Int64) -> String? {
        let affected = clients { record in
            guard let failure = record.setupFailure else { return false }
            return record.refreshes ? record.isSwitchedOn(at: now) : now - failure.time < Self.problemLifetime
        }
        guard let reason = affected.first?.record.setupFailure?.reason else { return nil }
        return "\(Self.subject(affected)) failed to apply the settings (\"\(reason)\"); "
            + "fix the cause, then run there \(Self.setupCommand)"
    }

    private func clients(where isIncluded: (ClientRecord) -> Bool) -> [(
        address: String, record: ClientRecord
    )] {
        stored.clients.filter { $0.value.isConfirmed && isIncluded($0.value) && isClient($0.key) }.sorted {
            $0.key < $1.key
        }
        .map { (address: $0.key, record: $0.value) }
    }

    /// For example, `3 clients (till-1 at 10.0.0.7, 10.0.0.8, ...)`.
    private static func subject(_ clients: [(address: String, record: ClientRecord)]) -> String {
        let names = clients.prefix(2).map { ($0.record.name.map { "\($0) at " } ?? "") + $0.address }
        let list = (names + (clients.count > names.count ? ["..."] : [])).joined(separator: ", ")
        return "\(pluralize(clients.count, "client")) (\(list))"
    }
}
