import Bundles
import HTTPFront
import NodeRuntime
import OperatorAPI
import Replication
import StatusReport
import Support

extension NodeClient: HostedAdministration {
    package func applyRetention(_ request: RetentionRequest) async throws -> RetentionReport {
        try await call(AdminProtocol.retention, request)
    }

    package func undelete(_ request: UndeleteRequest) async throws -> UndeleteReport {
        try await call(AdminProtocol.undelete, request)
    }

    package func importing(
        _ request: ImportRequest, _ progress: @escaping @Sendable (WorkProgress) -> Void
    ) async throws -> ImportSummary {
        try await call(AdminProtocol.importing, request, progress: AdminEvent.reading(into: progress))
    }

    package func planExport(_ request: ExportRequest) async throws -> ExportSummary {
        try await call(AdminProtocol.planExport, request)
    }

    package func export(_ request: ExportRequest) async throws -> (byteCount: Int64, body: any BodyProducer) {
        let (byteCount, body) = try await call(AdminProtocol.export, request)
        guard let byteCount else {
            throw CommandFailure(.software, "the node did not report the size of the bundle")
        }
        return (byteCount, body)
    }

    package func inventory() async throws -> any BodyProducer {
        try await call(AdminProtocol.inventory, .init()).body
    }
}
