import ObjectStorage
import Upstream

extension AWSSettings: KeyedSection {
    package static let tableName = "aws"

    package static var keys: [SectionKey<Self>] {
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

extension SettingKind where Value == UpstreamURL? {
    package static var optionalURL: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> UpstreamURL? in
            if text.isEmpty { return nil }
            do throws(UpstreamURLError) { return try UpstreamURL(parsing: text) } catch {
                throw InvalidSetting(error.description)
            }
        }
    }
}
