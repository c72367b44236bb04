import Glibc
import Gossip
import Logging
import PeerExchange
import Problems
import Support
import Synchronization

/// Decides whose login tokens count and which are revoked, and keeps both on disk.
final class LoginAuthority: Sendable {
    private struct State {
        var links: IdentityService.Links?
        var lists: [NodeID: (list: LoginRevocations, bytes: [UInt8])] = [:]
        /// Whether the cluster still admits each known issuer. The member list is not enough: it omits members that have
        /// left or are long unreachable, and shows revoked ones for a while.
        var issuers: [NodeID: Bool] = [:]
        /// Grows whenever a list changes.
        var generation = 0
    }

    static let path = "/api/v1/oidc/revocations"

    /// Why no login is accepted, if the saved revocations cannot be read.
    let damage: Problem?
    let users: KnownUsers
    private let keys: [NodeID]
    private let revocationsFile: StateFile
    private let issuersFile: StateFile
    private let logger: Logger
    private let state = Mutex(State())
    private let lock = AsyncMutex()

    /// Blocks.
    /// - Parameter keys: `access.login_keys`.
    init(keys: [NodeID], directory: String, logger: Logger) {
        (self.keys, self.logger) = (keys, logger)
        users = KnownUsers(file: StateFile("\(directory)/users.json"), logger: logger)
        revocationsFile = StateFile("\(directory)/revocations")
        issuersFile = StateFile("\(directory)/issuers")
        var saved: [UInt8]?
        do { saved = try revocationsFile.read() ?? [UInt8]() } catch { saved = nil }
        let isIntact = saved?.split(separator: 10).allSatisfy { Self.open($0) != nil } == true
        damage = isIntact ? nil : Problem(.loginRevocationsUnreadable)
        mergeLists(saved ?? [], isTrusted: true)
    }

    var links: IdentityService.Links? {
        get { state.withLock { $0.links } }
        set { state.withLock { $0.links = newValue } }
    }

    var generation: Int { state.withLock { $0.generation } }

    func trusts(_ signer: NodeID) -> Bool {
        let (links, isIssuer) = state.withLock { ($0.links, $0.issuers[signer]) }
        if signer == links?.key.id || keys.contains(signer) { return true }
        return isIssuer
            ?? (links?.network?.gossip.members.contains { $0.node == signer && $0.roles.contains(.issuer) }
                == true)
    }

    func isRevoked(_ token: LoginToken) -> Bool {
        let names = token.aliases.union([token.name]).map(LoginRevocations.key(ofUser:))
        return state.withLock { $0.lists.values.contains { $0.list.covers(token, keys: names) } }
    }

    /// Returns the lists, one per line.
    /// - Parameter known: the versions of the lists to omit.
    func lists(except known: Set<String> = []) -> [UInt8] {
        let lists = state.withLock { $0.lists }.filter {
            !known.contains(Self.version($0.key, $0.value.list))
        }
        return lists.map { Base64URL.encode($0.value.bytes) + "\n" }.sorted().flatMap(\.utf8)
    }

    private static func version(_ signer: NodeID, _ list: LoginRevocations) -> String {
        "\(Base64URL.encode(Array(signer.bytes.prefix(9)))).\(list.number)"
    }

    /// Adds an entry to this node's list.
    func revoke(_ subject: LoginRevocations.Subject) async throws {
        guard let key = links?.key else { throw CancellationError() }
        try await update { [self] in
            var list = state.withLock { $0.lists[key.id]?.list } ?? LoginRevocations()
            list.revoke(subject, now: Int64(time(nil)))
            mergeLists(Array(Base64URL.encode(list.signed(by: key)).utf8), isTrusted: true)
        }
    }

    /// Revokes all logins with this name or alias, whatever its case, including those that this node has never seen.
    /// - Returns: the names of the known users that match.
    func revoke(user name: String) async throws -> [String] {
        let alias = name.lowercased()
        let matches = await users.all().filter { $0.value.aliases.contains(alias) }
        // Nodes of version 0.3.0 compare only the exact name.
        let names = matches.keys.sorted()
        try await revoke(.users([name, alias] + names, lastIssued: matches.values.map(\.issued).max() ?? 0))
        return names
    }

    /// Runs `change` and saves the lists. The file is read first, because the service of the previous configuration
    /// may have written it since this one was created.
    private func update(_ change: @escaping @Sendable () -> Void) async throws {
        if let damage { throw CommandFailure(.unavailable, damage.description) }
        try await lock.locked { @Sendable [self] in
            let saved = (try? await revocationsFile.load()) ?? []
            mergeLists(saved, isTrusted: true)
            change()
            let lists = lists()
            if lists != saved { try await revocationsFile.save(lists) }
        }
    }

    private static func open(_ line: ArraySlice<UInt8>) -> (LoginRevocations, NodeID, [UInt8])? {
        guard let bytes = Base64URL.decode(String(decoding: line, as: UTF8.self)) else { return nil }
        return LoginRevocations.open(bytes).map { ($0.value, $0.signer, bytes) }
    }

    private func mergeLists(_ text: [UInt8], isTrusted: Bool) {
        for line in text.split(separator: 10) {
            let start = Base64URL.decode(String(decoding: line.prefix(44), as: UTF8.self)) ?? []
            guard isTrusted || NodeID(bytes: Array(start.prefix(NodeID.byteCount))).map(trusts) == true,
                let (list, signer, bytes) = Self.open(line)
            else { continue }
            state.withLock { state in
                guard list.number > state.lists[signer]?.list.number ?? -1 else { return }
                state.lists[signer] = (list, bytes)
                state.generation += 1
            }
        }
    }

    /// Follows the issuers and their revocations until the task is cancelled.
    func run() async {
        await PeriodicTask.run(every: .seconds(15)) {
            do {
                try await updateIssuers()
            } catch { logger.error("failed to save the issuers of logins: \(error)") }
            await users.save()
            await fetchLists()
            guard damage == nil else { return }
            do { try await update {} } catch {
                if !Task.isCancelled { logger.error("failed to save revoked logins: \(error)") }
            }
        }
        await Task { await users.save() }.value
    }

    /// The cluster checks every saved record again, so an issuer that was revoked or lost its role is dropped.
    private func updateIssuers() async throws {
        guard let gossip = links?.network?.gossip else { return }
        let saved = (try? await issuersFile.load()) ?? []
        var (reader, records) = (WireReader(saved), [NodeID: CertifiedMemberRecord]())
        while let record = try? CertifiedMemberRecord(from: &reader) { records[record.record.node] = record }
        for member in gossip.members where member.roles.contains(.issuer) {
            if let record = await gossip.certifiedRecord(of: member.node) { records[member.node] = record }
        }
        var (writer, issuers) = (WireWriter(), [NodeID: Bool]())
        for (node, record) in records.sorted(by: { "\($0.key)" < "\($1.key)" }) {
            let isIssuer =
                (try? await gossip.admit(record, dialed: nil).get())?.roles.contains(.issuer) == true
            issuers[node] = isIssuer
            if isIssuer { record.write(to: &writer) }
        }
        state.withLock { [issuers] in $0.issuers = issuers }
        if writer.bytes != saved { try await issuersFile.save(writer.bytes) }
    }

    private func fetchLists() async {
        guard let links else { return }
        let signers = links.network?.gossip.members.filter { $0.state == .alive && trusts($0.node) } ?? []
        guard !keys.isEmpty || !signers.isEmpty || state.withLock({ !$0.issuers.isEmpty }) else { return }
        var query: String {
            "known="
                + state.withLock { $0.lists }.map { Self.version($0.key, $0.value.list) }.joined(
                    separator: ",")
        }
        for member in signers where member.node != links.key.id {
            let reply = try? await links.network?.tunnel(
                TunneledRequest(Self.path + "?" + query), at: member.node, until: .now + .seconds(10))
            mergeLists(reply?.body ?? [], isTrusted: false)
        }
        for parent in links.parents {
            mergeLists((try? await links.get(Self.path, query: query, from: parent)) ?? [], isTrusted: false)
        }
    }
}
