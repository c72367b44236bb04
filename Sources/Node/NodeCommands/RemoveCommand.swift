import ArgumentParser
import ContentAdmin
import FoundationEssentials
import Glibc
import Holds
import NodeConfig
import OperatorAPI
import StatusReport
import Support

struct RemoveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rm",
        abstract: "Remove images and modules from the store.",
        discussion: """
            Accepts names as shown by `edgenode ls`. An image without a tag means all of its tags, and a \
            module without a version means all of its versions. Content shared with other images is kept. \
            Content that a pin, a rollout or [keep] holds is refused, with the command that releases it.

            Removed content is fetched again from an upstream or peer when a client requests it; to block \
            it, add a [[policy]] table.

            Hosted images and published modules are deleted on all nodes, and `edgenode undelete` restores them \
            for seven days. Deleting a hosted image or cancelling a queued push must be confirmed on the terminal or with --yes.

            EXAMPLES
              edgenode rm nginx:1.27
              edgenode rm --dry-run registry.corp.example/team/app
              edgenode rm --yes site/team/app:old
              edgenode rm golang.org/x/net@v0.34.0
            """)

    @Argument(help: ArgumentHelp("Images, tags, digests, modules or module@version.", valueName: "name"))
    var names: [String]
    @Flag(help: "Show what would be removed, without removing it.") var dryRun = false
    @Flag(help: "Delete hosted images and cancel queued pushes without asking.") var yes = false
    @Flag(help: "Also forget a module version's recorded checksum, after its tag was moved on purpose.")
    var forgetChecksum = false
    @Flag(help: "Print one JSON object for each name.") var json = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let failures = try await StoreAccess.withContents(try options.load().configuration) { contents in
            var failures: [String] = []
            for name in names {
                guard let report = try await contents.remove(name, mode(for: name, contents)) else {
                    failures.append("\(name) is not cached; list the cached content with `edgenode ls`")
                    continue
                }
                if json { try Terminal.show(json: report) } else { show(report) }
                if !report.pins.isEmpty { failures.append(Self.refusal(report, name)) }
            }
            return failures
        }
        guard failures.isEmpty else { throw CommandFailure(.incomplete, failures.joined(separator: "\n")) }
    }

    /// Asks for confirmation if the removal needs it and a terminal is attached.
    private func mode(for name: String, _ contents: any ContentsAccess) async throws -> RemovalMode {
        if dryRun { return .dryRun }
        if forgetChecksum { return .forgettingChecksums }
        if yes { return .confirmed }
        guard isatty(STDIN_FILENO) == 1, isatty(STDERR_FILENO) == 1,
            let report = try await contents.remove(name, .dryRun), report.needsConfirmation == true,
            report.pins.isEmpty
        else { return .unconfirmed }
        for name in report.removed.prefix(20) { Terminal.printError("  \(name)") }
        if report.removed.count > 20 { Terminal.printError("  ... and \(report.removed.count - 20) more") }
        Terminal.prompt(
            report.cancelledPushes == nil
                ? "Delete this on all nodes (\(ByteSize.rounded(report.freedBytes)))? [y/N] "
                : "This \(TerminalText.line(report.loss)). Continue? [y/N] ")
        guard ["y", "yes"].contains(readLine()?.lowercased() ?? "") else {
            throw CommandFailure(.noPermission, "\(name) was not removed; answer y or pass --yes to confirm")
        }
        return .confirmed
    }

    private static func refusal(_ report: RemovalReport, _ name: String) -> String {
        let kept = report.pinned.prefix(3).joined(separator: ", ") + (report.pinned.count > 3 ? " ..." : "")
        // A node of release 0.4.0 names only the users of hosted content.
        let holds =
            report.holds ?? report.usedBy?.map { Hold("", label: $0, local: true) } ?? []
        let reason = Holder.explain(holds.isEmpty ? report.pins.map { Hold($0, by: .operator) } : holds)
        return "cannot remove \(name) because \(kept) \(report.pinned.count == 1 ? "is" : "are") \(reason)"
    }

    private func show(_ report: RemovalReport) {
        guard report.pins.isEmpty else { return }
        let permanent = Set(report.permanent ?? [])
        for name in report.removed {
            Terminal.show(
                permanent.contains(name)
                    ? "\(dryRun ? "would delete" : "deleted") \(name) on all nodes"
                    : "\(dryRun ? "would remove" : "removed") \(name)")
        }
        for name in report.cancelledPushes ?? [] {
            Terminal.show("\(dryRun ? "would cancel" : "cancelled") the queued push of \(name)")
        }
        let size = ByteSize.rounded(report.freedBytes)
        Terminal.show(
            report.awaitsCollection == true && !dryRun
                ? "released \(size); `edgenode undelete` restores it for seven days, or `edgenode gc --purge` frees the disk space now"
                : "\(dryRun ? "would free" : "freed") \(size)")
        for shared in report.shared.sorted(by: { $0.bytes > $1.bytes }).prefix(10) {
            Terminal.show("kept \(ByteSize.rounded(shared.bytes)) shared with \(shared.name)")
        }
        if report.shared.count > 10 {
            Terminal.show("... and content shared with \(report.shared.count - 10) more")
        }
        if !report.holders.isEmpty, report.permanent == nil {
            Terminal.show(
                "also cached on these peers, which can still serve it: \(report.holders.joined(separator: ", "))"
            )
        }
    }
}

extension Terminal {
    package static func show(json value: some Encodable) throws {
        show(String(decoding: try JSONStyle.readable.encode(value), as: UTF8.self))
    }
}
