import FleetConfig
import FleetModel
import NodeConfig
import NodeTrust
import Support
import Synchronization

/// Checks the settings of sites as their nodes will. It parses each combination once, since most sites share one.
final class SettingsChecker: Sendable {
    struct Verdict: Sendable {
        var errors: [String] = []
        var warnings: [String] = []
    }

    /// The most bytes of the settings of one site, which are part of its profile.
    static let siteByteLimit = 32 << 10

    private let verdicts = Mutex<[[String]: Verdict]>([:])

    static func size(of values: [String: String]) -> Int {
        values.reduce(0) { $0 + $1.key.utf8.count + $1.value.utf8.count }
    }

    /// Throws if `layers` have an error that `former` did not have. Such an old error, which concurrent changes at two
    /// head office nodes can cause, is only a warning, so that errors in several scopes can be fixed one by one.
    /// - Parameter subject: whose settings these are, if that is not obvious.
    /// - Returns: the warnings.
    func check(_ layers: [SettingsLayer], former: () -> [SettingsLayer], of subject: String?)
        throws(CommandFailure) -> [String]
    {
        let size = layers.reduce(0) { $0 + Self.size(of: $1.values) }
        guard size <= Self.siteByteLimit || size < former().reduce(0, { $0 + Self.size(of: $1.values) })
        else {
            throw CommandFailure(
                .usage,
                "the settings of \(subject ?? "a site") would have \(size) bytes, and the limit is "
                    + "\(Self.siteByteLimit); combine rules with lists and patterns")
        }
        let verdict = verdict(on: layers)
        guard !verdict.errors.isEmpty else { return verdict.warnings }
        let old = self.verdict(on: former()).errors
        let new = verdict.errors.filter { !old.contains($0) }
        guard !new.isEmpty else { return verdict.errors.map { "the settings remain invalid: \($0)" } }
        let heading = subject.map { ["the settings of \($0) would be invalid:"] } ?? []
        throw CommandFailure(.usage, (heading + new.prefix(20)).joined(separator: "\n"))
    }

    private func verdict(on layers: [SettingsLayer]) -> Verdict {
        guard !layers.isEmpty else { return Verdict() }
        let key = layers.flatMap { [$0.origin, $0.text] }
        if let known = verdicts.withLock({ $0[key] }) { return known }
        // Many sites share the lower layers, and an error in those must not hide one in the last.
        var verdict = Verdict(errors: self.verdict(on: layers.dropLast()).errors)
        do throws(ConfigurationError) {
            verdict.warnings = try SettingsLayer.check(layers, after: layers.count - 1).map(Self.text)
        } catch {
            let lower = verdict.errors
            verdict.errors += error.issues.map(Self.text).filter { !lower.contains($0) }
        }
        verdicts.withLock { $0[key] = verdict }
        return verdict
    }

    /// Leaves out the line, which belongs to a generated document.
    private static func text(of issue: ConfigurationIssue) -> String {
        [issue.dropIn ?? "", issue.key, issue.message].filter { !$0.isEmpty }.joined(separator: ": ")
    }
}
