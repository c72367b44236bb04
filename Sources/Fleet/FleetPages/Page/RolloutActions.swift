import FleetModel
import StatusUI

/// The commands that promote and roll back a rollout. There are no buttons, because the API refuses changes from web pages.
///
/// Each command has `--if-revision`, so that one copied from an outdated page changes nothing.
struct RolloutActions {
    let rollout: FleetStatus.Summary
    /// Nil if the viewer may not read it.
    let history: RolloutHistory?

    var section: String { Self.section(hasFailed ? rollback + promotion : promotion + rollback) }

    private var hasFailed: Bool { rollout.states[RolloutProgress.State.failed.rawValue, default: 0] > 0 }

    /// The section of a revision's page. Empty unless a rollback can return to that revision.
    func section(restoring number: Int) -> String {
        guard history?.restorable.contains(number) == true, number != rollout.restores else { return "" }
        return Self.section(rollback(to: number))
    }

    private static func section(_ content: String) -> String {
        Markup.section("Commands for the head office", content)
    }

    private var promotion: String {
        guard !rollout.promoted else { return "" }
        let revision = rollout.label(ofRevision: rollout.revision)
        let purpose =
            hasFailed
            ? "Revision \(revision) has failed its trial, so fix it and create the rollout again. "
                + "Only if the canary itself is at fault, release the revision to all sites"
            : "Release revision \(revision) to all sites, without waiting for the canaries"
        return command(purpose, "promote")
    }

    /// Offers the last other content that all sites were given.
    private var rollback: String {
        guard let history, let newest = history.revisions.last else {
            guard rollout.revision > 1, rollout.restores == nil else { return "" }
            return command("Return all sites to the previous release", "rollback")
        }
        let earlier = history.revisions.last {
            history.restorable.contains($0.revision) && !$0.outcome.isAbandoned
                && $0.revision < newest.restores ?? .max
                && ($0.images != newest.images || $0.modules != newest.modules
                    || $0.settings != newest.settings)
        }
        return earlier.map { rollback(to: $0.revision) } ?? ""
    }

    private func rollback(to number: Int) -> String {
        command(
            "Return all sites to revision \(rollout.label(ofRevision: number))", "rollback",
            options: " --revision \(number)")
    }

    private func command(_ purpose: String, _ verb: String, options: String = "") -> String {
        let line = "sudo edgenode rollout \(verb) \(rollout.name)\(options) --if-revision \(rollout.revision)"
        return "<p>\(Markup.escaped(purpose)):</p>\(Markup.code(line))"
    }
}
