import GoModule
import GoProxyCore
import PullThrough
import StatusReport
import Support

extension StoreContents {
    /// Removes a module version with the checksums that were recorded when it was first seen, so that the node accepts
    /// what the upstream has now.
    func removeWithChecksums(_ subject: ContentTarget, client: String?, user: String?) async throws
        -> RemovalReport?
    {
        guard case .version(let module) = subject, host?.isPublished(module) != true else {
            throw CommandFailure(
                .usage,
                "only a cached module@version has a checksum to forget; a published version never changes")
        }
        guard let knowledge else {
            throw CommandFailure(.unavailable, "--forget-checksum needs a running node; start it")
        }
        let plan = try await ContentRemoval.plan(subject, in: store)
        var report = plan.report
        guard report.pins.isEmpty else { return report }
        try await knowledge.refresh(module.path)
        report.freedBytes = try await plan.apply(to: store)
        for (file, sum) in try await PinnedSums(store: store, clock: .system).forget(module) {
            audit.record(
                AuditEvent(
                    .remove, file.name.text, client: client,
                    reason: "checksum forgotten by \(user ?? "a command")", digest: sum))
            report.removed.append("the checksum \(sum) of \(module).\(file.kind.rawValue)")
        }
        report.holders = await knowledge.holders(of: subject)
        return report.removed.isEmpty ? nil : report
    }
}
