/// The `[metrics]` section.
package struct MetricsSettings: Sendable, Equatable {
    package var enabled = true
}

extension MetricsSettings: KeyedSection {
    package static let tableName = "metrics"

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("enabled", \.enabled, .flag, on: .reload)
        ]
    }

    init(_ section: SectionReader) {
        self.init()
        read(section)
    }
}
