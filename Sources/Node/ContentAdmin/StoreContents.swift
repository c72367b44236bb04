import Access
import ChunkStore
import GoModule
import HTTPFront
import Holds
import OCI
import Prefetch
import PullThrough
import Selectors
import StatusReport
import Support

/// The user's operations on cached content: list it, remove it, and explain why it is not served. They run in
/// a node, or in a command that has the store to itself.
package protocol ContentsAccess: Sendable {
    func list(_ query: ContentQuery, _ form: ContentListFormat) async throws -> any BodyProducer
    /// - Returns: nil if nothing with that name is cached.
    func remove(_ name: String, _ mode: RemovalMode) async throws -> RemovalReport?
    func account(of name: String) async throws -> ContentExplanation
}

/// Supplies what a running node knows about a name beyond what is in the store.
package protocol ContentDiagnostics: Sendable {
    func complete(_ account: inout ContentExplanation, _ subject: ContentTarget) async
    /// Returns the peers that have the content.
    func holders(of subject: ContentTarget) async -> [String]
    /// Keeps the zone from replacing the copies that an operator has removed.
    func noteRemoval(of names: [ReferenceName])
    /// Updates the clone of a module's git repository, if it has one.
    func refresh(_ module: ModulePath) async throws
}

/// Accesses the content of a store that this process has open.
package struct StoreContents: ContentsAccess {
    let host: (any HostedContentAdmin)?
    let store: ChunkStore
    let holds: HoldTable
    private let names: PinPattern
    let audit: any AuditLog
    let knowledge: (any ContentDiagnostics)?

    /// - Parameter knowledge: the diagnostics of a running node, if there is one.
    package init(
        _ store: ChunkStore, host: (any HostedContentAdmin)?, pins: ManagedPins, names: PinPattern,
        audit: any AuditLog,
        knowledge: (any ContentDiagnostics)? = nil
    ) {
        self.host = host
        self.store = store
        holds = HoldTable(pins, host)
        self.names = names
        self.audit = audit
        self.knowledge = knowledge
    }

    package func list(_ query: ContentQuery, _ form: ContentListFormat) async throws -> any BodyProducer {
        try await list(query, form, for: nil)
    }

    func list(_ query: ContentQuery, _ form: ContentListFormat, for viewer: StatusViewer?) async throws
        -> any BodyProducer
    {
        var query = query
        query.names = query.names.map(names.withoutHost)
        return ContentListBody(try await ContentEnumerator(query, in: store, for: viewer), query, form)
    }

    /// Resolves a name. Hosted images keep their names even if their registry is no longer configured.
    func target(named name: String) async throws -> ContentTarget {
        if let hosted = host?.target(named: names.withoutHost(name)) { return hosted }
        return try await names.cached(name, in: store)
    }

    package func account(of name: String) async throws -> ContentExplanation {
        try await account(of: name, for: nil)
    }

    /// - Throws: `CommandFailure.noPermission` for content that the viewer may not pull.
    func account(of name: String, for viewer: StatusViewer?) async throws -> ContentExplanation {
        let subject = try await target(named: name)
        var account = try await ContentExplanation(subject, in: store)
        if let viewer, await !viewer.sees(subject.resource, isPrivate: account.namesPrivateContent) {
            throw CommandFailure(
                .noPermission,
                "no access rule grants \(name) to \(viewer.admission.user ?? "you"); run `edgenode why` on the node"
            )
        }
        await knowledge?.complete(&account, subject)
        if account.digest == nil, let time = host?.deletionTime(of: subject) {
            // Peers go on advertising deleted content for a while.
            (account.holders, account.partialHolders, account.fetches) = ([], nil, nil)
            if await viewer?.sees(subject.resource, isPrivate: true) ?? true { account.deleted = time }
        }
        if viewer?.seesMessages == false {
            // An upstream's last error can be about other content.
            for index in account.sources.indices
            where account.sources[index].state.utf8.starts(with: "down".utf8) {
                account.sources[index].state = "down"
            }
        } else {
            // Holds name sites, and their patterns can name other content.
            try await addHolds(on: subject, to: &account)
        }
        return account
    }

    private func addHolds(on subject: ContentTarget, to account: inout ContentExplanation) async throws {
        var names: [String] = []
        if case .version = subject { names = account.askedNames.map { "go/" + $0 } }
        if case .manifest(let repository, let reference) = subject {
            names = [repository.referenceName(of: reference).text]
            if let digest = account.digest { names.append("\(Repository.prefix)\(repository)@\(digest)") }
        }
        let pins = Set(account.pins)
        let found = try await holds.holds {
            pins.contains($0) || names.contains(where: TextPattern($0).matches)
        }
        account.holds = found
        // A rollout stores the tags that it sets as imported, so that peers do not take them for the upstream's.
        guard account.origin == ContentExplanation.importedOrigin else { return }
        // Of the rollouts that share the tag, it comes from one that also holds its image.
        let imageOwners = found.filter { $0.pin == names.last }.map(\.owner)
        for hold in found where hold.local && hold.pin == names.first && pins.contains(hold.pin) {
            guard imageOwners.contains(hold.owner) else { continue }
            if case .rollout = hold.owner { account.origin = "\(hold.owner)" }
        }
    }
}
