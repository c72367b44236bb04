import Certificates
import Logging
import NodeConfig
import NodeEnvironment
import Problems
import Support

/// Repairs the node's identity and the files that are derived from it, at startup and while the node runs.
package struct IdentityRepair: Sendable {
    private static let source = ProblemSource.node("site files")

    private let folder: DataDirectory
    private let logger: Logger
    /// Whether the site's files could not be updated at startup.
    private var isIncomplete = false

    /// Also restricts the permissions of the node's files. Blocks.
    package init(_ configuration: NodeConfiguration, logger: Logger) {
        folder = DataDirectory(configuration.node.dataDirectory)
        self.logger = logger
        guard !folder.isInUse else { return }
        let configured = configuration.secretFiles + configuration.ownSecretFiles
        SecretPermissions.restrict(folder, configured: configured, logger: logger)
        IdentityFiles(folder, logger: logger).repair()
    }

    /// Updates the files that are derived from the enrollment. If the disk does not allow that, the node runs without
    /// a damaged CA file, as if its link were down. Blocks.
    package mutating func installSiteFiles(for configuration: inout NodeConfiguration) {
        do { try configuration.installSiteFiles() } catch {
            logger.problems.set(Problem(.siteFilesUnsaved, ["reason": "\(error)"]), for: Self.source)
            isIncomplete = true
            let file = SiteEnrollment.Files(dataDirectory: folder.path).authority
            if Certificate.all(pem: (try? TextFile(file).text) ?? "").isEmpty {
                configuration.upstream.caFiles.removeAll { $0 == file }
            }
        }
    }

    /// Runs until the task is cancelled.
    package func run(
        clock: any MonotonicClock = ContinuousClock(),
        configuration: @escaping @Sendable () -> NodeConfiguration, reload: @Sendable () async throws -> Void
    ) async {
        if isIncomplete {
            await PeriodicTask.run(after: .seconds(5), clock: clock) {
                do {
                    try await StateFile.onThread { try configuration().installSiteFiles() }
                    try await reload()
                } catch { return .seconds(30) }
                logger.problems.set(nil, for: Self.source)
                return nil
            }
        }
        await PeriodicTask.run(every: .seconds(3600), starting: .afterInterval, clock: clock) {
            _ = try? await StateFile.onThread { IdentityFiles(folder, logger: logger).repair() }
        }
    }
}

extension NodeConfiguration {
    /// The secret files that `secretFiles` lacks, because the node does not watch them.
    fileprivate var ownSecretFiles: [String] {
        [mode.cluster.list?.secretFile, cluster.joinTokenFile, servedTLS?.keyFile, aws.secretKeyFile]
            .compactMap(\.self)
    }
}
