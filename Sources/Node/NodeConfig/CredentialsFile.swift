import Access
import Support

/// A file of users and tokens, as printed by `edgenode password` and `edgenode token`.
///
/// Each line has a name, a role and a hash, separated by spaces. The hash is `$argon2id$...` for a user and
/// `sha256:<hex>` for a token. Lines that start with `#` are comments.
package struct CredentialsFile: Sendable, Equatable {
    package var users: [AccessUser] = []
    package var tokens: [AccessToken] = []

    package init() {}

    /// - Throws: `CredentialsFileError` with the line number, but never the line's text.
    package init(parsing text: String) throws(CredentialsFileError) {
        if let first = read(text).first { throw first }
    }

    /// Reads the valid entries of a file that may contain errors. Names with conflicting entries are dropped.
    package init(salvaging text: String) {
        _ = read(text)
        var entries: [String: Int] = [:]
        for name in Set(users).map(\.name) + Set(tokens).map(\.name) { entries[name, default: 0] += 1 }
        users.removeAll { entries[$0.name] != 1 }
        tokens.removeAll { entries[$0.name] != 1 }
    }

    /// Adds every well-formed line, including duplicates.
    /// - Returns: The errors, sorted by line.
    private mutating func read(_ text: String) -> [CredentialsFileError] {
        var (names, mistakes) = (Set<String>(), [CredentialsFileError]())
        for (index, line) in text.split(
            omittingEmptySubsequences: false, whereSeparator: \.isNewline
        ).enumerated() {
            let words = line.split(whereSeparator: \.isWhitespace).map { TextDecoding.word($0) }
            guard let name = words.first, !name.hasPrefix("#") else { continue }
            do throws(InvalidSetting) {
                guard words.count == 3 else {
                    throw InvalidSetting("must be a name, a role and a hash, separated by spaces")
                }
                guard PrincipalName.isValid(name) else { throw InvalidSetting(PrincipalName.complaint(name)) }
                try add(name, try SettingKind.role.read(.string(words[1])), words[2])
                guard names.insert(name).inserted else { throw InvalidSetting("\"\(name)\" is listed twice") }
            } catch {
                mistakes.append(CredentialsFileError(line: index + 1, reason: error.message))
            }
        }
        return mistakes
    }

    private mutating func add(_ name: String, _ role: AccessRole, _ secret: String) throws(InvalidSetting) {
        if secret.hasPrefix("sha256:") {
            guard let digest = try SettingKind.sha256.read(.string(String(secret.dropFirst(7)))) else {
                return
            }
            tokens.append(AccessToken(name: name, role: role, digest: digest))
        } else if secret.hasPrefix("$") {
            guard let hash = try SettingKind.passwordHash.read(.string(secret)) else { return }
            users.append(AccessUser(name: name, role: role, password: hash))
        } else {
            // The field may be a plaintext password or token, so the message must not quote it.
            throw InvalidSetting(
                "the third field is not a hash; use the line that `edgenode password` or `edgenode token` prints"
            )
        }
    }
}

package struct CredentialsFileError: Error, Equatable, CustomStringConvertible {
    package let line: Int
    package let reason: String

    package var description: String { "line \(line): \(reason)" }
}
