import ObjectStorage
import Upstream

extension BucketSettings: KeyedSection {
    static let tableName = "bucket"

    static var keys: [SectionKey<Self>] {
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

    init(_ section: SectionReader, hostsContent: Bool, environment: [String: String]) {
        self.init()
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
        } else if location != nil, !hostsContent, cacheFor == .zero {
            section.warn(
                "url", "has no effect without [[registry.hosted]], [[go.hosted]] or bucket.cache_for")
        }
    }
}

extension AWSSettings: KeyedSection {
    static let tableName = "aws"

    static var keys: [SectionKey<Self>] {
        [
            SectionKey("access_key_id", \.accessKeyID, .optionalString, on: .restart),
            SectionKey("secret_key_file", \.secretKeyFile, .path, on: .restart),
            SectionKey("role_arn", \.roleARN, .optionalString, on: .restart),
            SectionKey("web_identity_token_file", \.webIdentityTokenFile, .path, on: .restart),
            SectionKey("sts_url", \.stsURL, .optionalURL, on: .restart),
            SectionKey("metadata_url", \.metadataURL, .optionalURL, on: .restart),
        ]
    }

    init(_ section: SectionReader, environment: [String: String]) {
        self.init()
        read(section)
        self.environment = environment.filter { $0.key.hasPrefix("AWS_") }
        if (accessKeyID == nil) != (secretKeyFile == nil) {
            section.refuse("secret_key_file", "and access_key_id are needed together")
        }
        if (roleARN == nil) != (webIdentityTokenFile == nil) {
            section.refuse("web_identity_token_file", "and role_arn are needed together")
        }
        if [accessKeyID != nil, roleARN != nil, metadataURL != nil].count(where: \.self) > 1 {
            section.refuse(
                roleARN == nil ? "metadata_url" : "role_arn",
                "set only one of access_key_id, role_arn and metadata_url")
        }
    }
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

extension SettingKind where Value == UpstreamURL? {
    fileprivate static var optionalURL: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> UpstreamURL? in
            if text.isEmpty { return nil }
            do throws(UpstreamURLError) { return try UpstreamURL(parsing: text) } catch {
                throw InvalidSetting(error.description)
            }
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
