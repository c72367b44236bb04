import FoundationEssentials
import Glibc
import Gossip
import Logging
import Support

/// The work that a running member does while it has the root key: it renews certificates, and completes the revocation
/// list (docs/reference/clusters.md).
package struct RootKeyService: Sendable {
    /// The reasons for a round, and the key that it would use.
    private struct Demand: Equatable, Sendable {
        let due: Set<NodeID>
        let hasOmittedRevocations: Bool
        let root: NodeID?
        /// The time of the last change to the key file, including its owner and mode.
        let keyChange: [Int]
    }

    private static let pause = Duration.seconds(5)
    /// Each round that changes nothing doubles the wait up to this limit. Another demand ends the wait.
    private static let longestWait = Duration.seconds(600)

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
        var unmet: Demand?
        var wait = Self.pause
        while await waitForWork(besides: unmet, retryAfter: wait) {
            unmet = try? await StateFile.onThread { demand }
            do {
                if try await work() { unmet = nil }
                lastFailure = nil
            } catch {
                if lastFailure != "\(error)" { logger.warning("failed to use the root key: \(error)") }
                lastFailure = "\(error)"
            }
            wait = unmet == nil ? Self.pause : min(wait * 2, Self.longestWait)
            try? await Task.sleep(for: Self.pause)
        }
    }

    /// - Returns: false if the task is cancelled.
    private func waitForWork(besides unmet: Demand?, retryAfter wait: Duration) async -> Bool {
        let retry = ContinuousClock.now + wait
        return await FilePoller.wait(until: {
            guard let present = demand else { return false }
            return present != unmet || ContinuousClock.now >= retry
        })
    }

    /// Nil if there is no key or no work. Blocks.
    private var demand: Demand? {
        var status = stat()
        guard lstat(enrollment.folder.rootKey, &status) == 0 else { return nil }
        let alive = gossip.members.filter { $0.state == .alive }
        var due = Set(alive.filter { enrollment.isDueForRenewal($0.expires ?? .distantFuture) }.map(\.node))
        if let own = gossip.certifiedRecord.certificate, enrollment.isDueForRenewal(own.expires) {
            due.insert(own.node)
        }
        let hasOmitted = gossip.hasOmittedRevocations
        guard !due.isEmpty || hasOmitted else { return nil }
        return Demand(
            due: due, hasOmittedRevocations: hasOmitted,
            root: gossip.credentials.keyring.value.roots?.current,
            keyChange: [Int(status.st_ctim.tv_sec), Int(status.st_ctim.tv_nsec)])
    }

    /// - Returns: whether anything has changed.
    private func work() async throws -> Bool {
        let current = gossip.credentials.keyring.value.roots?.current
        let root = try await StateFile.onThread { try enrollment.folder.loadRootKey(current) }
        let hasNewList = await gossip.completeRevocations(root: root, now: enrollment.now())
        if hasNewList {
            logger.notice("added the entries of another revocation list to the current one")
        }
        var count = 0
        for certificate in await gossip.renewableCertificates()
        where enrollment.isDueForRenewal(certificate.expires) {
            if await gossip.applyCertificate(try enrollment.extend(certificate, root: root)) { count += 1 }
        }
        if count > 0 { logger.notice("renewed the certificates of members", metadata: ["count": "\(count)"]) }
        return hasNewList || count > 0
    }
}
