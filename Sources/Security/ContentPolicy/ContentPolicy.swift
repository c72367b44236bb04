import Access
import FeatureSettings
import Logging
import Prefetch
import PullThrough
import Sigstore
import StatusReport
import Support
import Synchronization
import Vulnerabilities

/// What the checks of all rules share. It outlasts a reload.
package final class ContentPolicy: PolicyGeneration.Source {
    package let mirror: DatabaseMirror
    package let firstSeen: FirstSeenLog
    /// Reads through the node's current endpoints.
    let source = Watched(Prefetcher?.none)
    /// The number of imports since the start.
    private let imports = Watched(0)
    private let reports: Reports

    package init(mirror: DatabaseMirror, firstSeen: FirstSeenLog, audit: any AuditLog, logger: Logger) {
        (self.mirror, self.firstSeen, reports) = (mirror, firstSeen, Reports(audit: audit, logger: logger))
    }

    package func connect(_ prefetcher: Prefetcher?) {
        var urgent = prefetcher
        urgent?.priority = .client
        source.update { [urgent] in $0 = urgent }
    }

    /// Puts the signatures and vulnerability databases of an import into effect.
    /// - Returns: the reason for each database that is refused.
    package func applyImport(usesDatabase: Bool) async -> [String] {
        imports.update { $0 += 1 }
        return usesDatabase ? await mirror.importStored() : []
    }

    package var generation: PolicyGeneration {
        PolicyGeneration(database: mirror.replacements.load(ordering: .acquiring))
    }

    /// Reads the files that the checks need, and returns the check of one rule.
    package func check(_ requirements: Requirements, signers: Signers?) async -> any ContentCheck {
        var checks: [any ContentCheck] =
            signers.map { [SignatureCheck($0, source: source, imports: imports)] } ?? []
        if let age = requirements.minimumAge {
            await firstSeen.load()
            checks.append(AgeCheck(minimum: age, firstSeen: firstSeen, source: source))
        }
        if requirements.deniesVulnerable {
            checks.append(VulnerabilityCheck(requirements: requirements, mirror: mirror))
        }
        return requirements.isReportOnly
            ? ReportingCheck(inner: AllChecks(checks: checks), reports: reports) : AllChecks(checks: checks)
    }

    /// The state of the rules that only report.
    package var reportCheck: NodeStatus.Check {
        NodeStatus.Check(
            name: "report only",
            summary: "\(reports.count) would have been denied since the start; see the audit log",
            problem: nil)
    }
}

private struct AllChecks: ContentCheck {
    let checks: [any ContentCheck]

    func verdict(on content: PolicyContent) -> PolicyDecision {
        checks.reduce(.now(.allow)) { decision, check in decision.and { check.verdict(on: content) } }
    }
}
