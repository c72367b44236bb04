import Access
import Logging
import PullThrough
import Support
import Synchronization

/// Records what rules with `report_only` would have denied, at most once an hour for the same content.
final class Reports: Sendable {
    private let audit: any AuditLog
    private let logger: Logger
    private let state = Mutex((recent: ExpiringCache<PolicyContent, Void>(limit: 16_384), count: 0))

    init(audit: any AuditLog, logger: Logger) { (self.audit, self.logger) = (audit, logger) }

    var count: Int { state.withLock { $0.count } }

    func isRecent(_ content: PolicyContent) -> Bool {
        state.withLock { $0.recent.value(for: content, now: .now) != nil }
    }

    func note(_ verdict: PolicyVerdict, on content: PolicyContent, name: String) {
        guard case .deny(let reason) = verdict else { return }
        let isNew = state.withLock {
            guard $0.recent.value(for: content, now: .now) == nil else { return false }
            $0.recent.set((), for: content, until: .now + .seconds(3600))
            $0.count += 1
            return true
        }
        guard isNew else { return }
        audit.record(AuditEvent(.policy, name, reason: "report only: \(reason)"))
        logger.warning("the policy would deny: \(reason)")
    }
}

/// Allows everything, without waiting for the check.
struct ReportingCheck: ContentCheck {
    let inner: any ContentCheck
    let reports: Reports

    func verdict(on content: PolicyContent) -> PolicyDecision {
        let name: String
        switch content {
        case .manifest(let repository, _, let digest): name = repository.referenceName(of: digest).text
        case .zip(let module): name = "go/\(module).zip"
        case .blob: return .now(.allow)
        case .tag, .version:
            // This records the first sight.
            _ = inner.verdict(on: content)
            return .now(.allow)
        }
        guard !reports.isRecent(content) else { return .now(.allow) }
        switch inner.verdict(on: content) {
        case .now(let verdict): reports.note(verdict, on: content, name: name)
        case .later(let ask): Task { reports.note(await ask(), on: content, name: name) }
        }
        return .now(.allow)
    }
}
