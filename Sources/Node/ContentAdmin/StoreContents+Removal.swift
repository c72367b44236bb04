import Access
import ChunkStore
import GoModule
import Holds
import OCI
import PullThrough
import RegistryCore
import StatusReport
import Support

/// How far a removal may go.
package enum RemovalMode: Sendable {
    /// Reports what would be removed, without removing it.
    case dryRun
    /// Refuses to delete hosted images and to cancel queued pushes.
    case unconfirmed
    case confirmed
    /// Also removes the checksums that were recorded for a module version.
    case forgettingChecksums
}

/// The removal of cached content, hosted images, published modules and queued pushes (docs/hosting/hosting.md).
extension StoreContents {
    package func remove(_ name: String, _ mode: RemovalMode) async throws -> RemovalReport? {
        try await remove(name, mode, client: nil, user: nil) { _, _ in }
    }

    /// - Parameter client: the requester for the audit log, or nil for a command on this machine.
    /// - Parameter authorize: throws if the caller may not do that to the repository or module.
    func remove(
        _ name: String, _ mode: RemovalMode, client: String?, user: String?,
        authorize: (AccessAction, AccessResource) async throws -> Void
    ) async throws -> RemovalReport? {
        let subject = try await target(named: name)
        try await authorize(.admin, subject.resource)
        if mode == .forgettingChecksums {
            return try await addingHolds(to: removeWithChecksums(subject, client: client, user: user))
        }
        var report: RemovalReport?
        var action = AuditEvent.Action.remove
        if let host, host.hostsImage(subject) {
            try await authorize(.delete, subject.resource)
            report = try await host.deleteImage(subject, isDryRun: mode != .confirmed, by: user)
            try Self.checkConfirmation(of: report, subject, mode)
            action = .delete
        } else {
            report = try await removeStored(subject, mode, user: user)
            // Peers may still advertise content that was just deleted from them.
            if let found = report, found.permanent == nil || mode == .dryRun {
                report?.holders = await knowledge?.holders(of: subject) ?? []
            }
        }
        if let report, report.pins.isEmpty, mode != .dryRun {
            for name in report.removed {
                audit.record(AuditEvent(action, name, client: client, reason: user))
            }
        }
        return try await addingHolds(to: report)
    }

    private func addingHolds(to original: RemovalReport?) async throws -> RemovalReport? {
        guard var report = original, !report.pins.isEmpty else { return original }
        let found = try await holds.holds(where: Set(report.pins).contains)
        let users = Set(found.flatMap(\.labels)).sorted()
        report.holds = found
        report.usedBy = users.isEmpty ? nil : users
        return report
    }

    private func removeStored(_ subject: ContentTarget, _ mode: RemovalMode, user: String?) async throws
        -> RemovalReport?
    {
        let published = await host?.publishedVersions(of: subject) ?? []
        let plan = try await ContentRemoval.plan(subject, in: store)
        let pushes = try await queuedPushes(of: subject, plan)
        var report = plan.report
        let (known, lost) = (Set(report.removed), published + pushes.map(\.description))
        report.removed += Set(lost).subtracting(known).sorted()
        guard !report.removed.isEmpty else { return nil }
        if !published.isEmpty { (report.permanent, report.awaitsCollection) = (published, true) }
        if !pushes.isEmpty {
            (report.cancelledPushes, report.needsConfirmation) = (pushes.map(\.description), true)
        }
        // The pins of other nodes count too, even if this node lacks the files.
        for version in published {
            let pins = try await host?.pins(ofPublished: version) ?? []
            report.pins += pins.filter { !report.pins.contains($0) }
            if !pins.isEmpty, !report.pinned.contains(version) { report.pinned.append(version) }
        }
        try Self.checkConfirmation(of: report, subject, mode)
        guard report.pins.isEmpty, mode != .dryRun else { return report }

        for version in published { try await host?.deletePublished(version, by: user) }
        try await host?.cancel(pushes)
        let freed = try await plan.apply(to: store)
        knowledge?.noteRemoval(of: plan.names)
        // The deletion of a published version has moved its files to the trash.
        if published.isEmpty { report.freedBytes = freed }
        return report
    }

    /// Returns the queued pushes of the target, and of the manifests that are removed with it.
    private func queuedPushes(of subject: ContentTarget, _ plan: ContentRemoval) async throws -> [PendingPush]
    {
        guard let host else { return [] }
        switch subject {
        case .module, .version: return []
        case .repository(let repository): return try await host.queuedPushes(to: repository)
        case .manifest(let repository, let reference):
            return try await host.queuedPushes(to: repository).filter { push in
                if case .tag = reference, push.reference == reference { return true }
                return plan.removes(repository.referenceName(of: push.reference))
                    || plan.removes(repository.referenceName(of: push.digest))
            }
        }
    }

    private static func checkConfirmation(
        of report: RemovalReport?, _ subject: ContentTarget, _ mode: RemovalMode
    ) throws(CommandFailure) {
        guard mode == .unconfirmed, let report, report.pins.isEmpty, report.needsConfirmation == true else {
            return
        }
        throw CommandFailure(
            .noPermission,
            "\(subject.text) is not just a cached copy: removing it \(report.loss). "
                + "Check with --dry-run, and confirm with --yes (in the HTTP API, confirm=true)")
    }
}

extension RemovalReport {
    /// Describes what cannot be fetched again, as a verb phrase.
    package var loss: String {
        func list(_ names: [String]) -> String {
            names.prefix(3).joined(separator: ", ") + (names.count > 3 ? " and \(names.count - 3) more" : "")
        }
        if let cancelledPushes {
            return
                "cancels the queued push of \(list(cancelledPushes)), which the upstream registry does not have yet"
        }
        return "deletes \(list(permanent ?? [])) on all nodes"
    }
}
