import Support

/// The answer to a report: the rollouts of which the sender has a newer list than the reporting node.
package struct SyncReply: Sendable, Equatable {
    /// The highest sequence number received from the node. A node that has lost count continues from there.
    package var sequence: UInt64
    /// The serial of each rollout.
    package var offers: [String: UInt64] = [:]
    /// The sender's clock, in seconds since 1970.
    package var time: Int64?
    /// The hash of an enrolled node's current profile.
    package var profileHash: [UInt8]?
    /// The rollouts whose lists the node should return, because the sender has lost them.
    package var wanted: [String] = []
    /// Nil if the node has to repeat its report at every interval, as with release 0.4.0.
    package var session: PollSession?
    /// The signed diagnostic requests for the nodes of the site. Only a node with `NodeReport.sections` gets any.
    package var diagnostics: [[UInt8]] = []
    /// The pages of the report's list of client nodes that the sender lacks, with one bit for each.
    package var missingClientPages: UInt64 = 0
    /// Whether the sender cannot reach an upstream. Only client nodes are told.
    package var hasOutage = false
    /// The records of the node's site that are later than those of its report, by the rollout's name.
    package var records: [String: ReleaseRecord] = [:]

    /// Takes the place of a missing session if further fields follow.
    private static let noSession = PollSession(
        ticket: Array(repeating: 0, count: PollRequest.ticketLength), state: 0, configuration: 0)

    package init(to report: NodeReport, sequence: UInt64, rollouts: some Sequence<Rollout>) {
        self.sequence = sequence
        for rollout in rollouts {
            let isNews =
                report.rollouts[rollout.name].map { $0.serial < rollout.serial }
                ?? (rollout.targets(report.site) || report.isRelay && !rollout.removed)
            if isNews { offers[rollout.name] = rollout.serial }
        }
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.writeNumber(sequence)
        writer.writeNumber(offers.count)
        for (name, serial) in offers.sorted(by: { $0.key < $1.key }) {
            writer.writeText(name)
            writer.writeNumber(serial)
        }
        writer.writeOptional(time)
        writer.writeBlock(profileHash ?? [])
        let hasFlags = hasOutage || !records.isEmpty
        let continues = !diagnostics.isEmpty || missingClientPages != 0 || hasFlags
        let session = continues ? session ?? Self.noSession : session
        if !wanted.isEmpty || session != nil { writer.writeNumber(wanted.count) }
        for name in wanted { writer.writeText(name) }
        session?.write(to: &writer)
        if continues { writer.writeNumber(diagnostics.count) }
        for request in diagnostics { writer.writeBlock(request) }
        if missingClientPages != 0 || hasFlags { writer.writeNumber(missingClientPages) }
        if hasFlags { writer.writeNumber(hasOutage ? 1 : 0) }
        if !records.isEmpty { records.write(to: &writer) }
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        sequence = try reader.readNumber(limit: 1 << 61)
        for _ in 0..<(try reader.readCount(limit: 4 * Rollout.countLimit)) {
            let name = try reader.readText(limit: 63)
            guard !name.isEmpty, name.utf8.allSatisfy(SiteIdentity.isNameByte) else {
                throw .malformed("a rollout has an invalid name")
            }
            offers[name] = try reader.readNumber()
        }
        if reader.isAtEnd { return }
        time = try reader.readOptional()
        let hash = try reader.readBlock(limit: 64)
        profileHash = hash.isEmpty ? nil : Array(hash)
        if reader.isAtEnd { return }
        for _ in 0..<(try reader.readCount(limit: 4 * Rollout.countLimit)) {
            wanted.append(try reader.readText(limit: 63))
        }
        if !reader.isAtEnd { session = try PollSession(from: &reader) }
        if session == Self.noSession { session = nil }
        if reader.isAtEnd { return }
        for _ in 0..<(try reader.readCount(limit: DiagnosticRequest.countLimit)) {
            diagnostics.append(Array(try reader.readBlock(limit: DiagnosticRequest.byteLimit)))
        }
        if !reader.isAtEnd { missingClientPages = try reader.readNumber() }
        if !reader.isAtEnd { hasOutage = try reader.readNumber() & 1 != 0 }
        if !reader.isAtEnd { records = try [String: ReleaseRecord](records: &reader) }
    }
}
