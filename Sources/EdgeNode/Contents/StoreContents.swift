import Access
import ChunkStore
import GoModule
import HTTPFront
import HostedLog
import Hosting
import OCI
import PullThrough
import Replication
import StatusReport
import Support

/// The user's operations on cached content: list it, remove it, and explain why it is not served. They run in
/// a node, or in a command that has the store to itself.
package protocol ContentsAccess: Sendable {
    func list(_ query: ContentQuery, _ form: ContentListFormat) async throws -> any BodyProducer
    /// - Parameter isDryRun: reports what would be removed without removing it.
    /// - Returns: nil if nothing with that name is cached.
    func remove(_ name: String, isDryRun: Bool) async throws -> RemovalReport?
    func account(of name: String) async throws -> ContentExplanation
}

/// Supplies what a running node knows about a name beyond what is in the store.
package protocol ContentDiagnostics: Sendable {
    func complete(_ account: inout ContentExplanation, _ subject: ContentTarget) async
    /// Returns the peers that have the content.
    func holders(of subject: ContentTarget) async -> [String]
}

/// Accesses the content of a store that this process has open.
package struct StoreContents: ContentsAccess {
    private let hosting: HostingService
    private let store: ChunkStore
    private let names: PinPattern
    private let audit: any AuditLog
    private let knowledge: (any ContentDiagnostics)?

    /// - Parameter knowledge: the diagnostics of a running node, if there is one.
    package init(
        _ hosting: HostingService, names: PinPattern, audit: any AuditLog,
        knowledge: (any ContentDiagnostics)? = nil
    ) {
        (self.hosting, store) = (hosting, hosting.content.store)
        (self.names, self.audit, self.knowledge) = (names, audit, knowledge)
    }

    package func list(_ query: ContentQuery, _ form: ContentListFormat) async throws -> any BodyProducer {
        try await list(query, form, for: nil)
    }

    func list(_ query: ContentQuery, _ form: ContentListFormat, for viewer: StatusViewer?) async throws
        -> any BodyProducer
    {
        ContentListBody(try await ContentEnumerator(query, in: store, for: viewer), query, form)
    }

    package func remove(_ name: String, isDryRun: Bool) async throws -> RemovalReport? {
        try await remove(name, isDryRun: isDryRun, client: nil) { _ in }
    }

    /// - Parameter client: the requester for the audit log, or nil for a command on this machine.
    /// - Parameter authorize: throws if the caller may not remove content of that repository or module.
    func remove(
        _ name: String, isDryRun: Bool, client: String?, authorize: (AccessResource) async throws -> Void
    ) async throws -> RemovalReport? {
        let subject = try await names.cached(name, in: store)
        try await authorize(subject.resource)
        if case .repository(let repository) = subject { try refuseHosted(repository) }
        if case .manifest(let repository, _) = subject { try refuseHosted(repository) }
        guard var report = try await ContentRemoval.run(subject, in: store, isDryRun: isDryRun) else {
            return nil
        }
        if report.pins.isEmpty, !isDryRun {
            for name in report.removed { audit.record(AuditEvent(.remove, name, client: client)) }
            for key in report.removed.map(HostedKey.module)
            where hosting.content.hosted.read({ $0.exists(key) }) {
                try await hosting.content.delete(key, by: nil)
            }
        }
        report.holders = await knowledge?.holders(of: subject) ?? []
        return report
    }

    /// Throws for a hosted repository. Its content exists nowhere else, so only users that the registry
    /// authorizes may delete it.
    private func refuseHosted(_ repository: Repository) throws(CommandFailure) {
        guard names.isHosted(repository.registry) else { return }
        throw CommandFailure(
            .noPermission,
            "\(repository) is hosted here and is not just a cached copy; delete it with a registry client that has permission: "
                + "skopeo delete docker://<this node>/\(repository):<tag>")
    }

    package func account(of name: String) async throws -> ContentExplanation {
        try await account(of: name, for: nil)
    }

    /// - Throws: `CommandFailure.noPermission` for content that the viewer may not pull.
    func account(of name: String, for viewer: StatusViewer?) async throws -> ContentExplanation {
        let subject = try await names.cached(name, in: store)
        var account = try await ContentExplanation(subject, in: store)
        if let viewer, await !viewer.sees(subject.resource, isPrivate: account.namesPrivateContent) {
            throw CommandFailure(
                .noPermission,
                "no access rule grants \(name) to \(viewer.admission.user ?? "you"); run `edgenode why` on the node"
            )
        }
        await knowledge?.complete(&account, subject)
        if viewer?.seesMessages == false {
            // An upstream's last error can be about other content.
            for index in account.sources.indices
            where account.sources[index].state.utf8.starts(with: "down".utf8) {
                account.sources[index].state = "down"
            }
        }
        return account
    }
}
