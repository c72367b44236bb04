/// A line of a node's log.
package struct LogLine: Codable, Sendable, Equatable {
    package enum Level: String, Codable, Sendable, CaseIterable {
        case debug, info, notice, warning, error

        /// Whether this level is at least as severe as `minimum`.
        package func reaches(_ minimum: Level) -> Bool {
            Self.allCases.drop { $0 != minimum }.contains(self)
        }
    }

    /// In UTC with milliseconds (RFC 3339), by the node's clock.
    package var time: String
    package var level: Level
    /// The message, followed by its fields as `key=value`.
    package var message: String

    package init(time: String, level: Level, message: String) {
        self.time = time
        self.level = level
        self.message = message
    }

    /// Whether the text has the form of `time`.
    package static func isTime(_ text: String) -> Bool {
        let zero = UInt8(ascii: "0")
        let form = text.utf8.map { (zero...zero + 9).contains($0) ? zero : $0 }
        return form.elementsEqual("0000-00-00T00:00:00.000Z".utf8)
    }

    /// Parses a line of the log format `human`, without its line feed.
    package init?(parsing line: String) {
        let parts = line.utf8.split(separator: UInt8(ascii: " "), maxSplits: 2)
        guard parts.count == 3, parts[0].last == UInt8(ascii: "Z"),
            let level = Level(rawValue: String(decoding: parts[1], as: UTF8.self))
        else { return nil }
        time = String(decoding: parts[0], as: UTF8.self)
        self.level = level
        message = String(decoding: parts[2].drop { $0 == UInt8(ascii: " ") }, as: UTF8.self)
    }
}
