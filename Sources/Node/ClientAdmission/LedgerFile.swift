import Logging
import NodeCluster
import NodeTrust
import Support

/// The file with this node's `MemberLedger`. A lost ledger is learned again from the peers.
struct LedgerFile: Sendable {
    /// Nil if the node runs without its cluster.
    private let file: StateFile?
    private let logger: Logger

    init(in directory: ClusterDirectory?, logger: Logger) {
        file = directory.map { StateFile($0.memberLedger) }
        self.logger = logger
    }

    /// Returns an empty ledger if the saved one is missing, corrupt or of another site.
    func load(for tag: ClientTag) async -> MemberLedger {
        do {
            if let saved = try await file?.load(MemberLedger.self), saved.tag == tag { return saved }
        } catch {
            logger.warning(
                "failed to read the record of former members; the peers will send theirs: \(error)")
        }
        return MemberLedger(tag: tag)
    }

    func save(_ ledger: MemberLedger) async {
        do { try await file?.save(json: ledger) } catch {
            logger.error("failed to save the record of former members: \(error)")
        }
    }
}
