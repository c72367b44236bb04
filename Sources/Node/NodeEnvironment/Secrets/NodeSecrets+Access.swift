import Access
import NodeConfig
import Support

extension NodeSecrets {
    /// Returns the access settings, including the users and tokens of the credentials file.
    /// - Throws: `CommandFailure` naming the file, the line and the remedy.
    package static func access(for configuration: NodeConfiguration) throws(CommandFailure) -> AccessSettings
    {
        var settings = configuration.access.settings
        guard let path = configuration.access.credentialsFile else { return settings }
        let key = "access.credentials_file"
        let text = try text(of: path, key: key)
        let file: CredentialsFile
        do throws(CredentialsFileError) {
            file = try CredentialsFile(parsing: text)
        } catch {
            throw CommandFailure(.configuration, "\(key): \(path): \(error)")
        }
        let here = Set(settings.users.map(\.name) + settings.tokens.map(\.name))
        for name in file.users.map(\.name) + file.tokens.map(\.name) where here.contains(name) {
            throw CommandFailure(
                .configuration,
                "\(key): \(path): \"\(name)\" is also defined in the configuration; remove one definition")
        }
        settings.users += file.users
        settings.tokens += file.tokens
        return settings
    }

    /// Returns the users and tokens that are still defined, even if the credentials file has errors. Blocks.
    /// - Returns: the credentials, and whether the file was readable. An unreadable file counts as empty.
    package static func remainingCredentials(of section: AccessSection) -> (CredentialsFile, isReadable: Bool)
    {
        let text = section.credentialsFile.map { try? TextFile($0).text } ?? ""
        var remaining = CredentialsFile(salvaging: text ?? "")
        remaining.users += section.settings.users
        remaining.tokens += section.settings.tokens
        return (remaining, text != nil)
    }

    /// Returns the policy rules, with the webhook tokens read from their files.
    /// - Throws: `CommandFailure` naming the file and the remedy.
    package static func policy(for configuration: NodeConfiguration) throws(CommandFailure) -> [PolicyRule] {
        var rules: [PolicyRule] = []
        for entry in configuration.policy {
            var rule = entry.rule
            if case .ask(var webhook) = rule.action, let file = entry.tokenFile {
                webhook.token = try token(in: file, key: "policy.token_file")
                rule.action = .ask(webhook)
            }
            rules.append(rule)
        }
        return rules
    }
}
