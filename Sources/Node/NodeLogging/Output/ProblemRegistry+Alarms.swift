import Problems
import Support

extension ProblemRegistry.Alarm {
    /// The alarm as the status lists it: a timestamp, followed by the message.
    package var line: String { "\(Timestamp.text(time)) \(problem)" }
}

extension ProblemRegistry {
    /// Clears the alarms up to `time`, a timestamp in the format that each alarm's line starts with.
    package func acknowledge(until time: String) { acknowledge { Timestamp.text($0.time) <= time } }
}
