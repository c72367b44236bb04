import Bundles
import HTTPFront
import Replication
import StatusReport

/// The arguments of `edgenode retention`.
package struct RetentionRequest: Codable, Sendable {
    package var isDryRun: Bool
    /// A peer to stop waiting for. If it is set, the policies are not applied.
    package var forget: String?
    /// Whether large deletions are confirmed or, with `forget`, the release of that node's holds.
    package var isConfirmed: Bool?
}

/// The arguments of `edgenode undelete`.
package struct UndeleteRequest: Codable, Sendable {
    /// Nil for all deleted content.
    package var name: String?
    package var isDryRun: Bool
}

/// The operator's actions on bundles and hosted content, in a store that is open in this process or in a running node.
package protocol HostedAdministration: Sendable {
    /// Imports content from a file or directory. Content that was already imported stays if a later step
    /// fails.
    func importing(
        _ request: ImportRequest, _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> ImportSummary
    /// Returns what a bundle would contain, or why it cannot be created.
    func planExport(_ request: ExportRequest) async throws -> ExportSummary
    /// Returns the bundle and its length in bytes.
    func export(_ request: ExportRequest) async throws -> (byteCount: Int64, body: any BodyProducer)
    /// Returns the store's inventory, as a file for the `--inventory` option of an export on another node.
    func inventory() async throws -> any BodyProducer
    func undelete(_ request: UndeleteRequest) async throws -> UndeleteReport
    /// Applies the retention policies of the hosted registries.
    func applyRetention(_ request: RetentionRequest) async throws -> RetentionReport
}
