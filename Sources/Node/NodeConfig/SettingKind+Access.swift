import Access
import Support

extension SettingKind where Value == String? {
    /// The name of a user or token.
    static var principalName: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> String? in
            guard PrincipalName.isValid(text) else { throw InvalidSetting(PrincipalName.complaint(text)) }
            return text
        }
    }
}

/// Validates the names of users and tokens, which must fit in a Basic authorization header and in a line of
/// the credentials file.
package enum PrincipalName {
    package static func isValid(_ text: String) -> Bool {
        (1...64).contains(text.utf8.count)
            && text.utf8.allSatisfy { byte in
                switch byte {
                case 0x30...0x39, 0x41...0x5A, 0x61...0x7A: true
                default: "._@+-".utf8.contains(byte)
                }
            }
    }

    package static func complaint(_ text: String) -> String {
        "\"\(text.prefix(100))\" is not a valid name; use 1 to 64 letters, digits or the characters . _ @ + -"
    }
}

extension SettingKind where Value == AccessRole {
    static var role: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> AccessRole in
            guard let role = AccessRole(name: text) else {
                let words = AccessRole.allCases.map { "\"\($0.name)\"" }
                throw InvalidSetting("\"\(text)\" is not one of \(words.joined(separator: ", "))")
            }
            return role
        }
    }
}

extension SettingKind where Value == PasswordHash? {
    static var passwordHash: SettingKind {
        SettingKind<String>.string.map {
            (text: String) throws(InvalidSetting) -> PasswordHash? in
            do throws(PasswordHashError) {
                return try PasswordHash(parsing: text)
            } catch {
                throw InvalidSetting("cannot be used: \(error)")
            }
        }
    }
}

extension SettingKind where Value == Digest? {
    /// 64 hexadecimal digits.
    static var sha256: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> Digest? in
            guard let bytes = Hex.decode(text.lowercased()), let digest = try? Digest(.sha256, bytes: bytes)
            else {
                throw InvalidSetting(
                    "must be 64 hexadecimal digits; create a token with: edgenode token NAME")
            }
            return digest
        }
    }
}

extension SettingKind where Value == [ContentPattern] {
    static var contentPatterns: SettingKind { contentPatterns(orNone: "must list at least one pattern") }
    static var optionalContentPatterns: SettingKind { contentPatterns(orNone: nil) }

    private static func contentPatterns(orNone refusal: String?) -> SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> ContentPattern in
            try parsed { () throws(ContentPatternError) in try ContentPattern(text) }
        }.list(orNone: refusal)
    }
}

extension SettingKind where Value == [AccessRule.Audience] {
    static var principals: SettingKind {
        principals(orNone: "must list at least one user, token or role, or \"anyone\"")
    }

    /// The access list of a table. If it is empty, only the access rules apply.
    static var accessList: SettingKind { principals(orNone: nil) }

    private static func principals(orNone refusal: String?) -> SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> AccessRule.Audience in
            guard let who = AccessRule.Audience(parsing: text) else {
                throw InvalidSetting(
                    "\"\(text)\" is not a valid principal; use \"anyone\", \"users\", \"role:operator\","
                        + " \"user:<name>\", \"token:<name>\", or a label from docs/access.md")
            }
            return who
        }.list(orNone: refusal)
    }
}
