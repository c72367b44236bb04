import Access
import Identity
import NIOPosix
import NodeConfig
import NodeEnvironment
import NodeLogging
import Support

/// The access rules, which decide who may use which content, and the policy, which decides what may be served
/// at all.
package struct AccessControls: Sendable {
    package let access: AccessRules
    package let policy: PolicyRules
    /// Nil without an `[[access.oidc]]` table.
    package let identity: IdentityService?
    /// Records which client credentials an upstream accepted for which repository.
    let verifiedCredentials: VerifiedCredentialCache

    /// - Parameters:
    ///   - commandSecret: the secret with which the node's own commands authenticate.
    ///   - logins: issues the session tokens that clients send instead of their credentials.
    ///   - verifiedCredentials: client credentials that have already been verified.
    /// - Throws: `CommandFailure` with the remedy. Nothing is left open.
    init(
        _ configuration: NodeConfiguration, secrets: NodeSecrets, commandSecret: String,
        logins: SessionTokenIssuer,
        verifiedCredentials: VerifiedCredentialCache? = nil, output: LogOutput
    ) throws(CommandFailure) {
        identity =
            configuration.access.identity.providers.isEmpty
            ? nil
            : try IdentityService(
                configuration.access.identity, access: secrets.access,
                directory: DataDirectory(configuration.node.dataDirectory).identity,
                logger: output.logger("identity"))
        do {
            policy = try PolicyRules(
                secrets.policy, group: MultiThreadedEventLoopGroup.singleton,
                certificateAuthorities: configuration.upstream.forOwnSources.caFiles,
                logger: output.logger("policy"))
        } catch {
            throw CommandFailure(.configuration, "upstream.ca_files: \(error)")
        }
        do {
            access = try AccessRules(
                secrets.access, commandSecret: commandSecret, logins: logins, external: identity,
                logger: output.logger("access"))
        } catch {
            throw CommandFailure(.unavailable, "cannot start password verification: \(error)")
        }
        self.verifiedCredentials =
            verifiedCredentials
            ?? VerifiedCredentialCache(
                configuration.access.verifiedCredentials,
                store: CredentialHashStore(
                    file: DataDirectory(configuration.node.dataDirectory).credentialHashes,
                    logger: output.logger("access")))
        for message in secrets.access.unknownNames {
            output.logger("access").warning("unknown name in the access configuration: \(message)")
        }
        if !configuration.go.private.isEmpty, secrets.access.lists.isEmpty,
            !secrets.access.rules.contains(where: { $0.grant.includes(.private) })
        {
            output.logger("access").warning(
                "go.private lists modules, but no [[access.rule]] grants access to private content: see docs/go-modules.md#cache-private-modules"
            )
        }
    }

    /// Stops the password verification thread and closes the connections to webhooks.
    package func close() async {
        try? await policy.shutdown()
        await access.stop()
    }
}
