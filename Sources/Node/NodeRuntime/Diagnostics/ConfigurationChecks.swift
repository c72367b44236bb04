import HTTPFront
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeTrust
import Problems
import StatusModel
import Support
import Upstream

/// Checks whether a node would start with a configuration. All methods block.
package enum ConfigurationChecks {
    package static let subject = "configuration"

    package static func valid(_ file: String?) -> Finding {
        .good(subject, file ?? "no file; using the defaults")
    }

    /// Returns the configuration on disk, and whether it is valid and active.
    /// - Parameter file: the main configuration file.
    static func compare(_ file: String?, with active: NodeConfiguration) -> (
        saved: NodeConfiguration, finding: Finding
    ) {
        var saved: NodeConfiguration
        do { saved = try ConfigurationFile.load(file).parsed.configuration } catch {
            return (active, rejection(error.lines))
        }
        saved = saved.applying(active.distributed.layers)
        _ = saved.limits.fitOpenFiles()
        let (_, report) = saved.reloaded(from: active)
        let changed = report.taken + report.needRestart
        // The reloader watches the files that the active configuration names.
        guard !changed.isEmpty else { return (saved, valid(file)) }
        let failures = fileFailures(in: saved.applying(DistributedLayers()))
        guard failures.isEmpty else { return (saved, rejection(failures.map(\.message))) }
        let finding = Finding.warning(
            subject,
            "the node has not applied the changes to \(abridged(changed, to: 5)), so they were not checked",
            report.needRestart.isEmpty ? "run edgenode reload" : "restart the node")
        return (saved, finding)
    }

    private static func rejection(_ lines: [String]) -> Finding {
        let reason = PastedToken.redacting(lines.joined(separator: "; "))
        return Finding.bad(subject, raising: Problem(.configurationRejected, ["reason": reason]))
    }

    /// Loads the secrets and certificates that a configuration names.
    package static func fileFailures(in configuration: NodeConfiguration) -> [CommandFailure] {
        var failures = NodeSecrets.mistakes(in: configuration)
        func check(_ key: String, _ body: () throws -> Void) {
            do { try body() } catch { failures.append(CommandFailure(.configuration, "\(key): \(error)")) }
        }
        check("tls") { try (configuration.servedTLS ?? configuration.tls)?.check() }
        if let failure = upstreamCertificateFailure(in: configuration) { failures.append(failure) }
        let mode = configuration.mode.cluster
        if let list = mode.list {
            let key = if case .site = mode { "the site's cluster" } else { "cluster.secret_file" }
            check(key) { _ = try mode.readSecret(of: list) }
        }
        return failures
    }

    /// Loads the CA certificates that verify upstreams, and the client certificates that the node presents to them.
    private static func upstreamCertificateFailure(in configuration: NodeConfiguration) -> CommandFailure? {
        var key = "upstream.ca_files"
        do {
            _ = try UpstreamTLS(caFiles: configuration.upstream.caFiles)
            for registry in configuration.registryUpstreams([:]) {
                key = "registry.upstream \(registry.host)"
                _ = try registry.locations()
            }
            return nil
        } catch {
            return CommandFailure(.configuration, "\(key): \(error)")
        }
    }
}
