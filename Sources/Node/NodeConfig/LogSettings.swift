/// The `[log]` section.
package struct LogSettings: Sendable, Equatable {
    package enum Format: String, Sendable, CaseIterable { case human, json }
    package enum Level: String, Sendable, CaseIterable { case debug, info, notice, warning, error }

    package var format = Format.human
    package var level = Level.info
    /// Whether every completed request is logged.
    package var requests = false

    package init(format: Format = Format.human, level: Level = Level.info, requests: Bool = false) {
        self.format = format
        self.level = level
        self.requests = requests
    }

}

extension LogSettings: KeyedSection {
    package static let tableName = "log"

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("format", \.format, .choice, on: .restart),
            SectionKey("level", \.level, .choice, on: .reload),
            SectionKey("requests", \.requests, .flag, on: .restart),
        ]
    }

    init(_ section: SectionReader) {
        self.init()
        read(section)
    }

    package static func reportName(of key: SectionKey<Self>) -> String { "\(tableName).\(key.name)" }
}
