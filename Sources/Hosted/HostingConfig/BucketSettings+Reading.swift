import NodeConfig
import ObjectStorage
import Upstream

extension BucketSettings: AddedSection, KeyedSection {
    package static let tableName = "bucket"
    package static let position = SectionPosition.storage
    package static let enablesHosting = true

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("url", \.location, .bucket, on: .restart),
            SectionKey("endpoint", \.endpoint, .optionalURL, on: .restart),
            SectionKey("region", \.region, .region, on: .restart),
            SectionKey("addressing", \.addressing, .choice, on: .restart),
            SectionKey("when_unreachable", \.whenUnreachable, .choice, on: .restart),
            SectionKey("poll", \.poll, .duration(.milliseconds(100)...Duration.seconds(3600)), on: .restart),
            SectionKey("cache_for", \.cacheFor, .anyDuration, on: .restart),
            SectionKey("collect_after", \.collectAfter, .anyDuration, on: .restart),
        ]
    }

    package init(
        reading reader: ConfigurationReader, after earlier: NodeConfiguration, environment: [String: String]
    ) {
        self.init()
        let section = reader.section(Self.self)
        for key in Self.keys {
            // The environment names Amazon's region, which says nothing about another server.
            if key.name == "region", endpoint?.origin.host.hasSuffix(".amazonaws.com") != false {
                let regions = ["AWS_REGION", "AWS_DEFAULT_REGION"].compactMap { environment[$0] }
                region = regions.first(where: isRegion) ?? region
            }
            key.read(&self, section)
        }
        section.finish()
        var withoutURL = BucketSettings()
        (withoutURL.endpoint, withoutURL.region, withoutURL.addressing) = (endpoint, region, addressing)
        if location == nil, self != withoutURL {
            section.warn(
                "url", "is not set, so only endpoint, region and addressing have an effect, on backups")
        } else if location != nil, !earlier.hostsContent, cacheFor == .zero {
            section.warn(
                "url", "has no effect without [[registry.hosted]], [[go.hosted]] or bucket.cache_for")
        }
    }

    package func provide(_ values: inout ProvidedValues) { values.hasBucket = location != nil }
}

extension SettingKind where Value == BucketLocation? {
    fileprivate static var bucket: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> BucketLocation? in
            guard text.isEmpty || BucketLocation(text) != nil else {
                throw InvalidSetting(BucketLocation.syntax)
            }
            return BucketLocation(text)
        }
    }
}

private func isRegion(_ text: String) -> Bool {
    !text.isEmpty && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_".contains($0)) }
}

extension SettingKind where Value == String {
    fileprivate static var region: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> String in
            guard isRegion(text) else {
                throw InvalidSetting("specify a region such as \"eu-west-1\"")
            }
            return text
        }
    }
}
