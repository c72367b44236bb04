import Bundles
import NodeRuntime
import OperatorAPI
import Replication
import StatusReport
import Support

/// The calls for bundles and hosted content.
extension AdminProtocol {
    static let undelete = OperatorRoute<UndeleteRequest, UndeleteReport>(
        admin: "undelete", request: .arguments, response: .progressAndField("undeleted"),
        audit: .recordedByStore(.push))

    /// The retention policies record each name that they delete.
    static let retention = OperatorRoute<RetentionRequest, RetentionReport>(
        admin: "retention", request: .arguments, response: .progressAndField("retention"),
        audit: .record(.admin) { request, _, user in
            request.forget.map { AuditNote($0, "retention --forget", by: user) }
        })

    static let importing = OperatorRoute<ImportRequest, ImportSummary>(
        admin: "import", request: .arguments, response: .progressAndField("imported"),
        audit: .recordedByStore(.import))

    static let planExport = OperatorRoute<ExportRequest, ExportSummary>(
        admin: "export-plan", request: .arguments, response: .field("exportPlan"), audit: .changesNothing)

    static let export = OperatorRoute<ExportRequest, File>(
        admin: "export", request: .arguments, response: .file, audit: .changesNothing)

    package static let inventory = OperatorRoute<NoArguments, File>(
        admin: "inventory", request: .arguments, response: .file, audit: .changesNothing)
}

extension AdminHandlers {
    package static func hosted(_ store: any HostedAdministration) -> [OperatorHandler] {
        [
            AdminProtocol.undelete.handler { request, _ in try await store.undelete(request) },
            AdminProtocol.retention.handler { request, _ in try await store.applyRetention(request) },
            AdminProtocol.importing.handler { request, caller in
                try await store.importing(request, AdminEvent.writing(to: caller.progress))
            },
            AdminProtocol.planExport.handler { request, _ in try await store.planExport(request) },
            AdminProtocol.export.handler { request, _ in
                let (byteCount, body) = try await store.export(request)
                return (byteCount, body)
            },
            AdminProtocol.inventory.handler { _, _ in (nil, try await store.inventory()) },
        ]
    }
}
