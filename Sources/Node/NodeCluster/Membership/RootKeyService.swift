import FoundationEssentials
import Glibc
import Gossip
import Logging
import Support

/// The work that a running member does while it has the root key: it renews certificates, and completes the revocation
/// list (docs/reference/clusters.md).
package struct RootKeyService: Sendable {
    private static let pause = Duration.seconds(5)

    private let gossip: GossipService
    private let enrollment: ClusterEnrollment
    private let logger: Logger

    init(gossip: GossipService, files: ClusterDirectory, logger: Logger) {
        self.gossip = gossip
        self.logger = logger
        enrollment = ClusterEnrollment(folder: files, key: gossip.credentials.key)
    }

    /// Runs until the task is cancelled. The key may come and go meanwhile.
    package func run() async {
        guard gossip.credentials.certificate != nil else { return }
        var lastFailure: String?
        while await FilePoller.wait(until: { hasWork }) {
            do {
                try await work()
                lastFailure = nil
            } catch {
                if lastFailure != "\(error)" { logger.warning("failed to use the root key: \(error)") }
                lastFailure = "\(error)"
            }
            try? await Task.sleep(for: Self.pause)
        }
    }

    /// Blocks.
    private var hasWork: Bool {
        guard access(enrollment.folder.rootKey, F_OK) == 0 else { return false }
        let ends = gossip.members.filter { $0.state == .alive }.compactMap(\.expires)
        let earliest = ends.reduce(gossip.certifiedRecord.certificate?.expires ?? .distantFuture, min)
        return enrollment.isDueForRenewal(earliest) || gossip.hasOmittedRevocations
    }

    private func work() async throws {
        let current = gossip.credentials.keyring.value.roots?.current
        let root = try await StateFile.onThread { try enrollment.folder.loadRootKey(current) }
        if await gossip.completeRevocations(root: root, now: enrollment.now()) {
            logger.notice("added the entries of another revocation list to the current one")
        }
        var count = 0
        for certificate in await gossip.renewableCertificates()
        where enrollment.isDueForRenewal(certificate.expires) {
            if await gossip.applyCertificate(try enrollment.extend(certificate, root: root)) { count += 1 }
        }
        if count > 0 { logger.notice("renewed the certificates of members", metadata: ["count": "\(count)"]) }
    }
}
