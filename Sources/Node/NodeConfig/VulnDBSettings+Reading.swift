import FeatureSettings

extension VulnDBSettings: KeyedSection {
    package static let tableName = "vulndb"

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("enabled", \.enabled, .flag, on: .reload),
            SectionKey("url", \.url, .webhook, on: .reload),
            SectionKey("refresh", \.refresh, .duration(.zero...Duration.decade), on: .reload),
            SectionKey("max_age", \.maxAge, .duration(.seconds(1)...Duration.decade), on: .reload),
        ]
    }

    init(_ section: SectionReader) {
        self.init()
        read(section)
        let unused = ["url", "refresh", "max_age"].first(where: section.has)
        if !enabled, let unused { section.warn(unused, "has no effect without vulndb.enabled = true") }
    }
}
