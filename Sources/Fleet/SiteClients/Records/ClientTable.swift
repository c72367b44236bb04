/// The clients of a node, and what they have pulled (docs/fleet/client-nodes.md). It does no I/O and reads no
/// clock. Times are seconds since 1970.
///
/// A caller that may pull none of the active releases is not recorded, and a record from before is not used.
struct ClientTable: Sendable {
    /// The content of `fleet/clients.json`.
    struct Stored: Codable, Sendable, Equatable {
        /// By address.
        var clients: [String: ClientRecord] = [:]
        var failures = FailedPullLog()
        /// By rollout: the fingerprint of the active revision, if all of its pulls have been observed.
        var observed: [String: String] = [:]
        /// Nil in the file of release 0.5.0.
        var platforms: PlatformClaims?

        /// Whether the two differ in more than the times of repeated requests.
        func differsEssentially(from other: Stored) -> Bool {
            observed != other.observed || failures.essence != other.failures.essence
                || platforms?.essence != other.platforms?.essence
                || clients.mapValues(\.essence) != other.clients.mapValues(\.essence)
        }
    }

    static let clientLimit = 1024
    static let lifetime: Int64 = 90 * 86_400

    var stored = Stored()
    var addresses = SiteAddresses()
    /// By rollout.
    private(set) var revisions: [String: WatchedRevision] = [:]

    /// Returns the rollouts that an address may pull without a login, or nil if no release tells callers apart.
    var openRollouts: @Sendable (_ address: String) -> Set<String>? = { _ in nil }

    init(_ stored: Stored = Stored(), at now: Int64) {
        self.stored = stored
        self.stored.platforms = stored.platforms ?? PlatformClaims(stored.clients, at: now)
    }

    // MARK: callers

    /// - Parameter logins: the rollouts that the caller's present login lets it pull.
    func isClient(_ address: String, logins: Set<String> = []) -> Bool {
        guard let open = openRollouts(address) else { return true }
        return !open.isEmpty || !logins.isEmpty || stored.clients[address]?.logins != nil
    }

    func mayPull(_ rollout: String, from address: String, _ record: ClientRecord?) -> Bool {
        openRollouts(address)?.contains(rollout) != false || record?.logins?.contains(rollout) == true
    }

    // MARK: revisions

    /// - Parameter isNew: whether the revision becomes active now, so that no client can have pulled it.
    mutating func watch(_ revision: WatchedRevision?, of rollout: String, isNew: Bool) {
        let previous = revisions[rollout]?.fingerprint
        revisions[rollout] = revision
        guard revision == nil || isNew && previous != revision?.fingerprint else { return }
        stored.observed[rollout] = revision?.fingerprint
        if revision != nil { stored.platforms?.noteNewRevision() }
        for address in stored.clients.keys {
            stored.clients[address]?.pulled[rollout] = nil
            if revision != nil { stored.clients[address]?.platforms.noteNewRevision() }
        }
    }

    /// Returns the number of clients that have pulled the active revision, or nil if it is unknown.
    func clientCount(of rollout: String) -> Int? {
        guard let revision = revisions[rollout], !revision.manifests.isEmpty else { return nil }
        let count = stored.clients.count { address, record in
            record.pulled[rollout] == revision.fingerprint && mayPull(rollout, from: address, record)
        }
        return count > 0 || stored.observed[rollout] == revision.fingerprint ? count : nil
    }

    // MARK: platforms

    private mutating func claim(
        _ platform: String, isPulled: Bool, by address: String, logins: Set<String>, at now: Int64
    ) {
        stored.platforms?.note(platform, isPulled: isPulled, by: address, logins: logins, at: now) {
            [openRollouts] in openRollouts($0)?.isEmpty != true
        }
    }

    /// Records the platform of a client node, which has no settings to report.
    mutating func declare(_ platform: String, of client: String, logins: Set<String>, at now: Int64) {
        let address = addresses.key(of: client)
        guard isClient(address, logins: logins) else { return }
        var record = stored.clients.removeValue(forKey: address) ?? ClientRecord(lastSeen: now)
        record.lastSeen = now
        record.isConfirmed = true
        record.add(logins: logins)
        record.platforms.declare(platform, at: now)
        claim(platform, isPulled: false, by: address, logins: logins, at: now)
        insert(record, at: address)
    }

    // MARK: settings

    /// - Parameter hosts: the names or addresses at which the client will look for nodes.
    mutating func noteSettings(
        _ contact: ClientContact, from client: String, logins: Set<String> = [], hosts: [String],
        registries: [String], at now: Int64
    ) {
        let address = addresses.key(of: client)
        guard isClient(address, logins: logins) else { return }
        var record = removeRecord(of: contact, at: address) ?? ClientRecord(lastSeen: now)
        record.lastSeen = now
        record.settingsTime = now
        record.nodes = addresses.tracked(hosts)
        record.registries = contact.choosesRegistries ? nil : registries
        record.id = contact.id ?? record.id
        record.name = contact.name ?? record.name
        record.refreshes = contact.refreshes ?? record.refreshes
        // A script always sends `refresh`. Any other request is a download of this node's script.
        record.scriptVersion =
            contact.refreshes == nil ? ClientRecord.currentScriptVersion : contact.scriptVersion
        if contact.isFromScript { record.isConfirmed = true }
        record.add(logins: logins)
        if let platform = contact.platform {
            record.platforms.declare(platform, at: now)
            claim(platform, isPulled: false, by: address, logins: Set(record.logins ?? []), at: now)
        }
        if contact.applied == "ok" {
            record.setupFailure = nil
        } else if let reason = contact.applied {
            record.note(ClientRecord.SetupFailure(reason: reason, code: contact.code, time: now))
        }
        record.review(addresses, registries: requiredRegistries(of: address, record), at: now)
        insert(record, at: address)
    }

    mutating func noteUninstall(_ contact: ClientContact, from client: String) {
        let address = addresses.key(of: client)
        if isClient(address) { _ = removeRecord(of: contact, at: address) }
    }

    /// Removes and returns a client's record, which is under another address if the client has moved.
    private mutating func removeRecord(of contact: ClientContact, at address: String) -> ClientRecord? {
        let here = stored.clients.removeValue(forKey: address)
        guard let id = contact.id, here?.id != id,
            let former = stored.clients.first(where: { $0.value.id == id })?.key,
            var moved = stored.clients.removeValue(forKey: former)
        else { return here }
        if let here, here.id == nil { moved.pulled.merge(here.pulled) { $1 } }
        return moved
    }

    private mutating func insert(_ record: ClientRecord, at address: String) {
        func rank(_ entry: (key: String, value: ClientRecord)) -> (Int, Int64, String) {
            (entry.value.isConfirmed ? 1 : 0, entry.value.lastSeen, entry.key)
        }
        if stored.clients.count >= Self.clientLimit,
            let oldest = stored.clients.min(by: { rank($0) < rank($1) })
        {
            stored.clients[oldest.key] = nil
        }
        stored.clients[address] = record
    }

    // MARK: pulls

    /// Records that a client has received a manifest.
    /// - Parameter host: the host for which it has sent the request.
    mutating func notePull(
        of digest: String, by client: String, logins: Set<String> = [], host: String?, at now: Int64
    ) {
        let address = addresses.key(of: client)
        guard isClient(address, logins: logins) else { return }
        if stored.clients[address] == nil { insert(ClientRecord(lastSeen: 0), at: address) }
        guard let slot = stored.clients.index(forKey: address) else { return }
        stored.clients.values[slot].noteArrival(from: address, requesting: host, addresses, at: now)
        stored.clients.values[slot].add(logins: logins)
        for (rollout, revision) in revisions {
            guard let manifest = revision.manifests[digest],
                mayPull(rollout, from: address, stored.clients.values[slot])
            else { continue }
            if manifest.isNew { stored.clients.values[slot].pulled[rollout] = revision.fingerprint }
            stored.clients.values[slot].notePull(of: manifest, at: now)
            guard let platform = manifest.platform else { continue }
            if stored.clients.values[slot].platforms.copiesImages {
                stored.platforms?.withdrawPulls(of: address)
            } else {
                claim(platform, isPulled: true, by: address, logins: logins, at: now)
            }
        }
    }

    /// Records that a client may pull these rollouts with its login.
    mutating func noteLogins(_ logins: Set<String>, of client: String, at now: Int64) {
        guard !logins.isEmpty else { return }
        let address = addresses.key(of: client)
        if stored.clients[address] == nil { insert(ClientRecord(lastSeen: now), at: address) }
        stored.clients[address]?.add(logins: logins)
    }

    /// A client that got an index, but not the manifest of its platform, does not have the revision.
    mutating func noteFailedPull(of digest: String, by client: String) {
        for (rollout, revision) in revisions where revision.manifests[digest] != nil {
            stored.clients[addresses.key(of: client)]?.pulled[rollout] = nil
        }
    }

    // MARK: reviewing

    private func requiredRegistries(of address: String, _ record: ClientRecord) -> Set<String> {
        Set(revisions.filter { mayPull($0.key, from: address, record) }.values.flatMap(\.registries))
    }

    /// Drops what has expired, and notes whose settings no longer fit.
    mutating func review(at now: Int64) {
        stored.failures.expire(at: now)
        stored.platforms?.expire(at: now)
        for (address, var record) in stored.clients {
            record.review(addresses, registries: requiredRegistries(of: address, record), at: now)
            stored.clients[address] = now - record.lastSeen < Self.lifetime ? record : nil
        }
    }
}

extension ClientRecord {
    fileprivate mutating func note(_ failure: SetupFailure) {
        // A reason that differs at each refresh would cause a report each time.
        if let known = setupFailure, known.code == failure.code, abs(failure.time - known.time) < 3600 {
            return
        }
        setupFailure = failure
    }

    fileprivate mutating func add(logins added: Set<String>) {
        if !added.isEmpty { logins = added.union(logins ?? []).sorted() }
    }

    fileprivate mutating func noteArrival(
        from address: String, requesting host: String?, _ addresses: SiteAddresses, at now: Int64
    ) {
        if cutOffSince != nil || settingsTime == nil && lastSeen != now {
            nodes = addresses.assumed(for: address, requesting: host)
            cutOffSince = nil
        }
        lastSeen = now
        isConfirmed = true
    }

    fileprivate mutating func notePull(of manifest: WatchedRevision.Manifest, at now: Int64) {
        if let registry = manifest.registry, missingRegistries.removeValue(forKey: registry) != nil {
            // Its administrator has configured the registry in another way.
            registries?.append(registry)
        }
        guard let platform = manifest.platform, let index = manifest.index else { return }
        platforms.notePull(of: platform, from: index, at: now)
    }

    fileprivate mutating func review(
        _ addresses: SiteAddresses, registries required: Set<String>, at now: Int64
    ) {
        let isCutOff = nodes?.contains(where: addresses.isNode) == false
        cutOffSince = isCutOff ? cutOffSince ?? now : nil
        let missing = registries.map { required.subtracting($0) } ?? []
        let known = missingRegistries
        missingRegistries = Dictionary(uniqueKeysWithValues: missing.map { ($0, known[$0] ?? now) })
    }
}
