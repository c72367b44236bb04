import FleetProblems
import Problems

extension ReportSections {
    /// The list of problems continues from each of these sections in the next.
    private static let problemTags = [Tag(3), Tag(4), Tag(5)]
    private static let alarmTag = Tag(6)
    /// In bytes, the tags and lengths of all four sections.
    private static let overhead = 12
    /// In bytes, the part of the room that the problems leave to the alarms.
    private static let alarmReserve = 96

    /// Adds the problems and the alarms, in at most `room` bytes. A node without any adds nothing.
    mutating func addProblems(of health: NodeReport.Health, room: Int) {
        let problems = health.activeProblems ?? []
        let alarms = health.alarmDetails ?? []
        guard !problems.isEmpty || !alarms.isEmpty else { return }
        let room = room - Self.overhead
        let problemRoom = min(
            room - (alarms.isEmpty ? 0 : Self.alarmReserve), Self.problemTags.count * Self.byteLimit)
        let bytes = ReportedProblems.encode(problems.mostSevereFirst, room: problemRoom) {
            Problem(.problemsOmitted, ["count": "\($0.count)", "errors": "\($0.errors.count)"])
        }
        for (tag, start) in zip(Self.problemTags, stride(from: 0, to: bytes.count, by: Self.byteLimit)) {
            self[tag] = Array(bytes[start...].prefix(Self.byteLimit))
        }
        guard !alarms.isEmpty else { return }
        let alarmRoom = min(room - bytes.count, Self.byteLimit)
        self[Self.alarmTag] = ReportedProblems.encode(alarms.reversed(), room: alarmRoom) {
            Problem(.alarmsOmitted, ["count": "\($0.count)"])
        }
    }

    /// Moves the problems and the alarms to `health`. A malformed list stays unknown, so that `health.problem` counts.
    mutating func moveProblems(to health: inout NodeReport.Health) {
        health.activeProblems = try? ReportedProblems.decode(Self.problemTags.flatMap { self[$0] ?? [] })
        health.alarmDetails = (try? ReportedProblems.decode(self[Self.alarmTag] ?? []))?.reversed()
        for tag in Self.problemTags + [Self.alarmTag] { self[tag] = nil }
    }
}
