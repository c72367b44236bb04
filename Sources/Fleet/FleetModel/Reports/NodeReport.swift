import Gossip
import Problems
import Support

/// What a node tells the head office about itself (Sources/Fleet/wire-formats.md).
package struct NodeReport: Sendable, Equatable {
    /// The byte counts since the node started, and its problems.
    package struct Health: Codable, Sendable, Equatable {
        package var version = ""
        package var storeBytes: Int64?
        /// How large the store can grow.
        package var storeLimit: Int64?
        package var servedBytes: Int64?
        /// The content sent to members of other zones. Nil if there was none, and from release 0.5.0 and earlier.
        package var bytesToOtherZones: Int64?
        /// The content received over the WAN.
        package var wanBytes: Int64?
        /// All WAN traffic, in both directions. Nil from release 0.4.0 and earlier, as is `uptimeSeconds`.
        package var linkBytes: Int64?
        /// The period that the byte counts cover.
        package var uptimeSeconds: Int?
        package var deltaSavedBytes: Int64?
        package var alarms = 0
        /// The most important error, or else the last alarm. It is all that a head office of release 0.5.0 shows.
        package var problem: String?
        /// The present problems, the most severe first. A report has neither this list nor `alarmDetails` if both are
        /// empty, or if it is from release 0.5.0 or earlier.
        package var activeProblems: [Problem]?
        /// The unacknowledged alarms, oldest first.
        package var alarmDetails: [Problem]?
        /// The pulls that have failed recently. Nil from release 0.4.0 and earlier.
        package var failedPulls: [FailedPull]?

        package init() {}
    }

    package struct Entry: Sendable, Equatable {
        /// The serial of the signed list that `progress` refers to.
        package var serial: UInt64
        package var progress: RolloutProgress
        /// Nil unless the node installs the rollout and has an active revision, and from release 0.6.0 and earlier.
        package var record: ReleaseRecord?

        package init(serial: UInt64, _ progress: RolloutProgress) {
            (self.serial, self.progress) = (serial, progress)
        }
    }

    /// Grows with every report, so that a recorded one cannot be replayed.
    package var sequence: UInt64 = 0
    package var name: String
    package var site: SiteIdentity
    /// The node counts as offline after four of these without a report or a poll.
    package var interval: Duration
    /// Whether other nodes report to this one, so that it needs the lists of all rollouts.
    package var isRelay = false
    package var health = Health()
    package var rollouts: [String: Entry] = [:]
    /// The rollouts that have a runner on the node, but no entry yet.
    package var idleRunners: Set<String> = []
    /// Nil if this report does not say.
    package var namesInUse: NamesInUse?
    /// Nil in the reports of release 0.3 and earlier.
    package var origin: ReportOrigin?
    /// Nil if the node knows neither sections nor `SiteProfile.additions`, as in release 0.4.0.
    package var sections: ReportSections?

    package init(name: String, site: SiteIdentity, interval: Duration) {
        (self.name, self.site, self.interval) = (name, site, interval)
    }
}

/// A report with a valid signature of the node that it describes.
package struct SignedReport: Sendable, Equatable {
    /// A report travels in a URL, which proxies limit to about 8 KiB.
    package static let byteLimit = 5600
    private static let domain = "edgenode-report-v1\n"
    private static let version: UInt8 = 1
    /// In bytes, the lengths of texts that are tried. At zero, the report also leaves out its optional parts.
    private static let detailLimits = [RolloutProgress.detailLimit, shortDetailLimit, 0]
    private static let shortDetailLimit = 80
    /// In bytes, the room that the problems get however long the rest of the report is.
    private static let leastProblemRoom = 384

    package let report: NodeReport
    package let node: NodeID
    package let bytes: [UInt8]
}

extension SignedReport {
    package init(_ report: NodeReport, key: NodeKey) { self.init(report, key: key, domain: Self.domain) }

    init(_ report: NodeReport, key: NodeKey, domain: String) {
        let bodyLimit = Self.byteLimit - NodeKey.signatureByteCount
        var body: [UInt8] = []
        for detailLimit in Self.detailLimits {
            var shortened = report
            shortened.sections?.addCauses(of: report.health.failedPulls)
            if detailLimit == 0, report.sections != nil { shortened.sections = ReportSections() }
            shortened.clientNodes = report.clientNodes
            shortened.platforms = report.platforms
            shortened.sections?.addTraffic(of: report.health)
            shortened.sections?.addRecords(of: report.rollouts)
            let room = bodyLimit - Self.encode(shortened, key.id, detailLimit).count
            shortened.sections?.addProblems(of: report.health, room: max(room, Self.leastProblemRoom))
            body = Self.encode(shortened, key.id, detailLimit)
            if body.count <= bodyLimit { break }
        }
        self.init(report: report, node: key.id, bytes: SignedEnvelope.sign(body, with: key, domain: domain))
    }

    private static func encode(_ report: NodeReport, _ node: NodeID, _ detailLimit: Int) -> [UInt8] {
        var writer = WireWriter()
        writer.write(version)
        writer.write(node.bytes)
        writer.writeNumber(report.sequence)
        writer.writeNumber(Int(report.interval / .milliseconds(1)))
        let parts: UInt8 = (report.namesInUse == nil ? 0 : 2) | (report.origin == nil ? 0 : 4)
        let hasWholeLayers =
            detailLimit > 0 && report.rollouts.values.contains { $0.progress.wholeLayers != nil }
        let health = report.health
        let hasLink = health.linkBytes != nil
        let hasClients =
            detailLimit > 0
            && (health.failedPulls != nil || report.rollouts.values.contains { $0.progress.clients != nil })
        var additions: UInt8 = (hasWholeLayers ? 8 : 0) | (hasLink ? 16 : 0)
        if hasClients { additions |= 32 }
        var runs = report.rollouts.compactMapValues(\.progress.run)
        for name in report.idleRunners { runs[name] = RunStatus(.pending) }
        if !runs.isEmpty { additions |= 64 }
        if report.sections != nil { additions |= 128 }
        writer.write(parts | additions | (report.isRelay ? 1 : 0))
        for text in [report.name, report.site.name, health.version] { writer.writeTruncated(text, limit: 63) }
        writer.writeNumber(report.site.labels.count)
        for label in report.site.labels { writer.writeText(label) }
        for number in [
            health.storeBytes, health.storeLimit, health.servedBytes, health.wanBytes, health.deltaSavedBytes,
        ] { writer.writeOptional(number) }
        writer.writeNumber(health.alarms)
        // Without this text, a head office of release 0.5.0 would show the node as healthy.
        writer.writeText(health.problem?.shortened(toBytes: max(detailLimit, shortDetailLimit)) ?? "")
        let entries = report.rollouts.sorted { $0.key < $1.key }.prefix(2 * Rollout.countLimit)
        writer.writeNumber(entries.count)
        for (name, entry) in entries {
            writer.writeText(name)
            writer.writeNumber(entry.serial)
            entry.progress.write(to: &writer, detailLimit: detailLimit)
        }
        report.namesInUse?.write(to: &writer)
        if let origin = report.origin {
            origin.write(to: &writer)
            for (_, entry) in entries {
                writer.writeOptional(detailLimit == 0 ? nil : entry.progress.wanBytes)
                writer.writeOptional(detailLimit == 0 ? nil : entry.progress.plainBytes)
            }
        }
        for (_, entry) in entries where hasWholeLayers {
            WholeLayers.write(entry.progress.wholeLayers ?? [], to: &writer)
        }
        if hasLink {
            writer.writeOptional(health.linkBytes)
            writer.writeOptional(health.uptimeSeconds.map { Int64($0) })
        }
        if hasClients {
            for (_, entry) in entries { writer.writeOptional(entry.progress.clients.map { Int64($0) }) }
            FailedPull.write(health.failedPulls, to: &writer, detailLimit: detailLimit)
        }
        if !runs.isEmpty { RunStatus.write(runs, to: &writer, detailLimit: detailLimit) }
        report.sections?.write(to: &writer)
        return writer.bytes
    }

    /// Ignores bytes between the known fields and the signature, where later versions can add fields.
    package init(parsing bytes: [UInt8]) throws(WireError) {
        try self.init(parsing: bytes, domain: Self.domain)
    }

    init(parsing bytes: [UInt8], domain: String) throws(WireError) {
        let envelope = SignedEnvelope(bytes)
        var reader = WireReader(envelope.body)
        guard bytes.count <= 2 * Self.byteLimit, try reader.read(UInt8.self) == Self.version,
            let node = NodeID(bytes: Array(try reader.readBytes(NodeID.byteCount)))
        else { throw .malformed("not a report of this version") }
        guard envelope.isSigned(by: node, domain: domain) else {
            throw .malformed("the report's signature is invalid")
        }
        func name() throws(WireError) -> String {
            let name = try reader.readText(limit: 63)
            guard MemberRecord.isName(name) else { throw .malformed("the report has an invalid name") }
            return name
        }
        let (sequence, interval) = (
            try reader.readNumber(limit: 1 << 62), try reader.readCount(limit: 86_400_000)
        )
        let flags = try reader.read(UInt8.self)
        var report = NodeReport(
            name: try name(), site: SiteIdentity(name: try name()), interval: .milliseconds(interval))
        (report.sequence, report.isRelay) = (sequence, flags & 1 != 0)
        report.health.version = try reader.readText(limit: 63)
        for _ in 0..<(try reader.readCount(limit: SiteIdentity.labelLimit)) {
            report.site.labels.append(try reader.readText(limit: 63))
        }
        for field in [
            \NodeReport.Health.storeBytes, \.storeLimit, \.servedBytes, \.wanBytes, \.deltaSavedBytes,
        ] {
            report.health[keyPath: field] = try reader.readOptional()
        }
        report.health.alarms = try reader.readCount(limit: 1 << 20)
        report.health.problem = try reader.readTruncated()
        for _ in 0..<(try reader.readCount(limit: 2 * Rollout.countLimit)) {
            let name = try name()
            report.rollouts[name] = NodeReport.Entry(
                serial: try reader.readNumber(), try RolloutProgress(from: &reader))
        }
        if flags & 2 != 0 { report.namesInUse = try NamesInUse(from: &reader) }
        if flags & 4 != 0 {
            report.origin = try ReportOrigin(from: &reader)
            for name in report.rollouts.keys.sorted() {
                report.rollouts[name]?.progress.wanBytes = try reader.readOptional()
                report.rollouts[name]?.progress.plainBytes = try reader.readOptional()
            }
        }
        for name in report.rollouts.keys.sorted() where flags & 8 != 0 {
            report.rollouts[name]?.progress.wholeLayers = try WholeLayers.read(from: &reader)
        }
        if flags & 16 != 0 {
            report.health.linkBytes = try reader.readOptional()
            report.health.uptimeSeconds = try reader.readOptional().map { Int($0) }
        }
        if flags & 32 != 0 {
            for name in report.rollouts.keys.sorted() {
                report.rollouts[name]?.progress.clients = try reader.readOptional().map { Int($0) }
            }
            report.health.failedPulls = try FailedPull.read(from: &reader)
        }
        if flags & 64 != 0 {
            for (name, run) in try RunStatus.read(from: &reader) {
                if report.rollouts[name] == nil { report.idleRunners.insert(name) }
                report.rollouts[name]?.progress.run = run
            }
        }
        if flags & 128 != 0 {
            var sections = try ReportSections(from: &reader)
            sections.moveProblems(to: &report.health)
            sections.takeCauses(for: &report.health.failedPulls)
            sections.moveTraffic(to: &report.health)
            sections.moveRecords(to: &report.rollouts)
            report.sections = sections
        }
        self.init(report: report, node: node, bytes: bytes)
    }
}
