import OCI
import Routing
import Support

extension RetentionPolicy {
    /// Reads the retention settings of a `[[registry.hosted]]` table.
    init(_ registry: SectionReader, name: String) {
        self.init()
        expireUntagged = registry.read("expire_untagged", .retentionPeriod, or: nil)
        if let expireUntagged, expireUntagged < .seconds(3600) {
            registry.warn(
                "expire_untagged",
                "is shorter than an hour, so a slow multi-platform push may lose the platforms that it sent first"
            )
        }
        rules = registry.list("retention").map { Rule($0, registry: name) }
    }
}

extension RetentionPolicy.Rule {
    fileprivate init(_ section: SectionReader, registry: String) {
        self.init()
        repositories = section.read("repositories", .repositoryPatterns, or: repositories)
        tags = section.read("tags", .tagPatterns, or: tags)
        keepLast = section.read("keep_last", .retainedTagCount, or: nil)
        keepPushedWithin = section.read("keep_pushed_within", .retentionPeriod, or: nil)
        keepPulledWithin = section.read("keep_pulled_within", .retentionPeriod, or: nil)
        section.finish()
        for (key, period) in [
            ("keep_pushed_within", keepPushedWithin), ("keep_pulled_within", keepPulledWithin),
        ]
        where RetentionPolicy.mayMeanMonths(period) {
            let minutes = (period?.components.seconds ?? 0) / 60
            section.warn(
                key,
                "is in minutes; for months, write \"\(minutes * 30)d\". Retention deletes nothing until `edgenode retention --yes` confirms it"
            )
        }
        if !["keep_last", "keep_pushed_within", "keep_pulled_within"].contains(where: section.has) {
            section.refuse(
                "keep_last",
                "is missing; a rule needs keep_last, keep_pushed_within or keep_pulled_within to say which tags are kept"
            )
        }
        for (key, patterns) in [("repositories", repositories), ("tags", tags)] where patterns.isEmpty {
            section.refuse(key, "is empty, so the rule matches nothing; omit the key to match all \(key)")
        }
        for pattern in repositories where pattern.text.hasPrefix(registry + "/") {
            section.warn(
                "repositories",
                "\"\(pattern)\" starts with the registry's name, but patterns are matched against the part after it"
            )
        }
    }
}

extension SettingKind where Value == Duration? {
    fileprivate static var retentionPeriod: SettingKind {
        SettingKind<Duration>.duration(.seconds(1)...Duration.decade).map {
            (period: Duration) throws(InvalidSetting) -> Duration? in period
        }
    }
}

extension SettingKind where Value == Int? {
    fileprivate static var retainedTagCount: SettingKind {
        SettingKind<Int>.integer(0...1_000_000_000).map { (count: Int) throws(InvalidSetting) -> Int? in count
        }
    }
}

extension SettingKind where Value == [TextPattern] {
    fileprivate static var repositoryPatterns: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> TextPattern in
            guard !text.isEmpty, !text.contains(where: { $0 == ":" || $0 == "@" || $0.isUppercase }) else {
                throw InvalidSetting(
                    "\"\(text)\" cannot match any repository; use a pattern such as \"team/*\"")
            }
            return TextPattern(text)
        }.list()
    }
}
