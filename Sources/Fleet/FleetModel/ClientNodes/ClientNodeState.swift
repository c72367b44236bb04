import FleetProblems
import Gossip
import Problems
import Support

/// What one of a site's nodes says about a client node that has reported to it (Sources/Fleet/wire-formats.md).
package struct ClientNodeState: Sendable, Equatable {
    /// In the order of their numbers.
    package enum Presence: Sendable, CaseIterable { case unknown, on, off }

    /// The runner of one rollout.
    package struct Runner: Sendable, Equatable {
        /// The `id` and the number of the revision that `status` is for. Nil until one is active on the client node.
        package var id: UInt64?
        package var revision: Int?
        package var status: RunStatus
        /// The number of the last revision whose program has succeeded.
        package var lastSucceeded: Int?
        /// Why the program cannot be started.
        package var obstacle: String?

        package init(_ status: RunStatus, id: UInt64? = nil, revision: Int? = nil) {
            self.status = status
            self.id = id
            self.revision = revision
        }
    }

    package let key: NodeID
    package var name: String
    package var version = ""
    /// The sequence number of the client node's report. It tells which of two nodes has the later state.
    package var sequence: UInt64 = 0
    package var presence: Presence
    /// Seconds since 1970 on the clock of the site's node. Nil while the client node is on.
    package var lastSeen: Int64?
    /// By the rollout's name.
    package var runners: [String: Runner] = [:]
    /// Both lists are empty unless the client node is on.
    package var problems: [Problem] = []
    package var alarms: [Problem] = []

    package init(key: NodeID, name: String, presence: Presence) {
        self.key = key
        self.name = name
        self.presence = presence
    }

    /// The state without text that can name content.
    package var withoutMessages: ClientNodeState {
        var state = self
        for name in runners.keys {
            state.runners[name]?.status.output = nil
            state.runners[name]?.obstacle = nil
        }
        state.problems = problems.map { $0.hidingFacts(behind: "") }
        state.alarms = []
        return state
    }
}

extension ClientNodeState {
    private static let nameLimit = 63
    /// In bytes, the least room for the problems, which holds their count and one code.
    private static let leastProblemRoom = 96

    /// - Parameter detailLimit: the length of each text in bytes. It also limits the room for the problems.
    func encoded(detailLimit: Int) -> [UInt8] {
        var writer = WireWriter()
        writer.write(key.bytes)
        writer.writeText(name)
        writer.writeTruncated(version, limit: Self.nameLimit)
        writer.writeNumber(sequence)
        writer.writeNumber(Presence.allCases.firstIndex(of: presence) ?? 0)
        writer.writeOptional(lastSeen)
        let entries = runners.sorted { $0.key < $1.key }.prefix(Rollout.countLimit)
        RunStatus.write(
            Dictionary(entries.map { ($0.key, $0.value.status) }) { $1 }, to: &writer,
            detailLimit: detailLimit)
        for (_, runner) in entries {
            writer.writeOptional(runner.id.map { Int64(clamping: $0) })
            writer.writeOptional(runner.revision.map { Int64($0) })
            writer.writeOptional(runner.lastSucceeded.map { Int64($0) })
            writer.writeText(runner.obstacle?.shortened(toBytes: max(detailLimit, Self.nameLimit)) ?? "")
        }
        let room = max(2 * detailLimit, Self.leastProblemRoom)
        let problemList = ReportedProblems.encode(problems.mostSevereFirst, room: room) {
            Problem(.problemsOmitted, ["count": "\($0.count)", "errors": "\($0.errors.count)"])
        }
        writer.writeBlock(problemList)
        let alarmList = ReportedProblems.encode(alarms.reversed(), room: room / 2) {
            Problem(.alarmsOmitted, ["count": "\($0.count)"])
        }
        writer.writeBlock(alarmList)
        return writer.bytes
    }

    /// Reads a presence of a later release as unknown, and ignores bytes after the last known field.
    init(parsing bytes: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(bytes)
        let key = NodeID(bytes: Array(try reader.readBytes(NodeID.byteCount)))
        let name = try reader.readText(limit: Self.nameLimit)
        guard let key, MemberRecord.isName(name) else {
            throw .malformed("a client node has an invalid name")
        }
        self.init(key: key, name: name, presence: .unknown)
        version = String(decoding: try reader.readBlock(limit: Self.nameLimit), as: UTF8.self).printableASCII
        sequence = try reader.readNumber()
        let number = try reader.readCount(limit: 255)
        if number < Presence.allCases.count { presence = Presence.allCases[number] }
        lastSeen = try reader.readOptional()
        for (rollout, status) in try RunStatus.read(from: &reader).sorted(by: { $0.key < $1.key }) {
            var runner = Runner(status)
            runner.id = try reader.readOptional().map { UInt64($0) }
            runner.revision = try reader.readOptional().map { Int($0) }
            runner.lastSucceeded = try reader.readOptional().map { Int($0) }
            runner.obstacle = try reader.readTruncated()
            runners[rollout] = runner
        }
        problems = try ReportedProblems.decode(Array(try reader.readBlock(limit: reader.remaining)))
        alarms = try ReportedProblems.decode(Array(try reader.readBlock(limit: reader.remaining))).reversed()
    }
}
