package import Support

/// An observation as a node keeps it: tied to the node's clocks, so that its age can be computed later.
package struct NameRecord: Hashable, Sendable {
    /// Two machines' boot clocks differ by less than one part in this many.
    private static let driftDivisor: Int64 = 5000

    /// The observation at the time of recording.
    package private(set) var observation: NameObservation
    /// The clocks at that time. The boot is 0 if only the wall clock is known.
    private let boot: UInt64
    private let uptime: Int64
    private let wall: Int64

    /// Records an observation that another node has reported.
    /// - Parameter delay: the milliseconds for which the report may have been under way.
    package init(_ observation: NameObservation, at now: ClockReading, delay: Int64 = 0) {
        self.observation = observation
        self.observation.maximumAge = observation.maximumAge.map { $0 + delay }
        (boot, uptime, wall) = (now.boot, now.uptime, NameObservation.bounded(now.wall))
    }

    /// Records the response of this node's upstream.
    /// - Parameters:
    ///   - took: the milliseconds since the request was sent.
    ///   - previous: the node's last record for the name.
    package init(
        upstreamSaid answer: AnswerID, at now: ClockReading, took: Int64, after previous: NameRecord?
    ) {
        var observation = NameObservation(answer, checked: now.wall, took: took)
        if let last = previous?.observation {
            let known = (last.successor.map { [$0] } ?? []) + [last.answer] + last.replaced
            observation.replaced = Array(known.drop { $0 == answer }.prefix(NameObservation.historyLimit))
        }
        self.init(observation, at: now)
    }

    /// Stands in for the record of an answer that was stored without one.
    package init(_ answer: AnswerID, checked: Int64, isSecondHand: Bool) {
        observation =
            isSecondHand
            ? NameObservation(answer, datedOnly: checked) : NameObservation(answer, checked: checked, took: 0)
        (boot, uptime, wall) = (0, 0, observation.checked)
    }

    /// Returns the observation with its present age, as the node states it.
    package func observation(at now: ClockReading) -> NameObservation {
        var result = observation
        guard boot != now.boot || now.uptime < uptime else {
            let elapsed = now.uptime - uptime
            // The clocks count whole milliseconds.
            let error = elapsed / Self.driftDivisor + 1
            result.minimumAge += max(0, elapsed - error)
            result.maximumAge = observation.maximumAge.map { $0 + elapsed + error }
            result.estimatedAge = observation.estimatedAge.map { $0 + elapsed }
            return result
        }
        let least = boot == 0 ? 0 : now.running
        let isPlausible = ClockReading.isPlausible(wall) && now.wall - wall >= least
        result.minimumAge += least
        result.maximumAge = nil
        result.estimatedAge = isPlausible ? observation.estimatedAge.map { $0 + now.wall - wall } : nil
        return result
    }

    /// Returns whether the neighbors should be told of this record, which follows `previous`. After a reboot, the
    /// node may have missed their notices.
    package func isNews(after previous: NameRecord?) -> Bool {
        previous?.observation.answer != observation.answer || previous?.boot != boot
    }

    /// Notes that a trusted neighbor's upstream has just given `answer`.
    package mutating func note(later answer: AnswerID) {
        observation.successor = answer == observation.answer ? nil : answer
    }

    /// Notes that this record takes the place of the node's previous answer.
    package mutating func note(replaces answer: AnswerID) { observation.note(replaces: answer) }

    // MARK: encoding (Sources/ChunkStore/store-format.md)

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == 1 else { throw .malformed("unknown version of a name record") }
        boot = try reader.read()
        uptime = try NameObservation.readTime(from: &reader)
        wall = try NameObservation.readTime(from: &reader)
        observation = try NameObservation(from: &reader)
    }

    package var encoded: [UInt8] {
        var writer = WireWriter(capacity: 64)
        writer.write(UInt8(1))
        writer.write(boot)
        NameObservation.write(time: uptime, to: &writer)
        NameObservation.write(time: wall, to: &writer)
        observation.write(to: &writer)
        return writer.bytes
    }
}
