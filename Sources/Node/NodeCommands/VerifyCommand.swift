import ArgumentParser
import NodeConfig
import NodeRuntime
import StatusReport
import Support

struct VerifyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify",
        abstract: "Verify all content in the store and the bucket against its digests.",
        discussion: """
            Corrupt objects are no longer served. Cached content is fetched again on demand. Hosted content is \
            repaired from a peer; if no node has it, its tags and module versions are listed as missing. Works \
            while the node is running. Exits with 1 if any object was corrupt or hosted content is missing. \
            With a bucket, it downloads all hosted content from there, and repairs the bucket from the store.
            """)

    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let line = ProgressLine()
        let report = try await StoreAccess.withStore(try options.load().configuration) { store in
            try await store.verify { progress in
                let share = progress.total.map { "\(progress.done) of \($0)" } ?? "\(progress.done)"
                line.show("verifying: \(share) objects, \(ByteSize.rounded(progress.bytes))")
            }
        }
        line.end()
        for damage in report.damaged { Terminal.printError("corrupt: \(damage)") }
        Terminal.show(
            "verified \(pluralize(report.objects, "object")), \(ByteSize.rounded(report.bytes)): \(report.damaged.count) corrupt"
        )
        if let bucket = report.bucket {
            for damage in bucket.damaged { Terminal.printError("damaged: \(damage)") }
            Terminal.show(
                "verified \(pluralize(bucket.objects, "blob")) in the bucket, \(ByteSize.rounded(bucket.bytes)): \(bucket.damaged.count) damaged"
            )
        }
        if let hosted = report.hosted { Self.show(hosted, knowsPeers: report.knowsPeers ?? true) }
        let failures = Self.failures(report)
        guard failures.isEmpty else { throw CommandFailure(.incomplete, failures.joined(separator: "\n")) }
    }

    private static func show(_ hosted: HostedStatus, knowsPeers: Bool) {
        for item in hosted.missing?.items ?? [] { Terminal.printError("missing: \(item.name)") }
        var warnings = [hosted.unconfiguredNotice?.description]
        if knowsPeers {
            warnings.append(hosted.unavailableNotice?.description)
        } else if let count = hosted.unavailable?.total, count > 0 {
            warnings.append(
                "no peer could be asked, so the parts that this node does not store were not checked for "
                    + "\(pluralize(count, "hosted tag or module version", "hosted tags or module versions")); "
                    + "run `edgenode status` while the cluster is running")
        }
        for case let warning? in warnings { Terminal.printError("edgenode: warning: \(warning)") }
    }

    private static func failures(_ report: VerifySummary) -> [String] {
        var failures = report.isComplete ? [] : ["verification was interrupted; run it again"]
        let originals = report.damagedOriginals ?? 0
        if case let cached = report.damaged.count - originals, cached > 0 {
            failures.append(
                "removed \(pluralize(cached, "corrupt object")); cached content is fetched again on demand")
        }
        if originals > 0 {
            failures.append(
                "found \(pluralize(originals, "corrupt object")) in pushed content; see the lines above for the repair"
            )
        }
        if let notice = report.hosted?.missing.flatMap(HostedStatus.notice(missing:)) {
            failures.append(notice.description)
        }
        if report.bucket?.damaged.isEmpty == false {
            failures.append("found damage in the bucket; see the lines above")
        }
        return failures + (report.bucket?.problems ?? [])
    }
}

struct CollectCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "gc",
        abstract: "Run garbage collection now, applying the age and size limits and the retention rules.",
        discussion:
            "A running node collects garbage automatically. This command runs it immediately and reports the space freed."
    )

    @Flag(
        help: "Also free the space of deleted hosted content, which `edgenode undelete` then cannot restore.")
    var purge = false
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let report = try await StoreAccess.withStore(try options.load().configuration) {
            try await $0.collect(purges: purge)
        }
        if let retention = report.retention {
            if !retention.deleted.isEmpty { Terminal.show("retention deleted \(retention.totals)") }
            for warning in retention.warnings { Terminal.printError("edgenode: warning: \(warning)") }
        }
        if let warning = report.bucketWarning { Terminal.printError("edgenode: warning: \(warning)") }
        Terminal.show(
            "freed \(ByteSize.rounded(report.freedBytes)); the store now contains \(pluralize(report.objects, "object")) in"
                + " \(ByteSize.rounded(report.storeBytes))")
    }
}
