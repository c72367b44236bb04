import Access
import HTTPFront
import OperatorAPI
import StatusReport

/// Serves the vulnerable and outdated modules, as JSON or as a page.
package struct ScanResponder: Responder {
    package static let pagePath = "/scan"
    package static let report = OperatorRoute<Void, ScanReport>(
        .get, "/api/v1/scan", summary: "lists vulnerable and outdated modules", access: .statusReaders,
        request: .empty, response: .json(.plain), failures: .text([:]), audit: .changesNothing)
    private static let pageSize = 2000

    private let access: AccessRules
    private let scan: @Sendable (StatusViewer) async throws -> ScanReport

    package init(access: AccessRules, scan: @escaping @Sendable (StatusViewer) async throws -> ScanReport) {
        self.access = access
        self.scan = scan
    }

    package var reportHandler: OperatorHandler {
        Self.report.handler { _, caller in
            try await scan(StatusViewer(caller.request, access, admission: caller.admission))
        }
    }

    /// Serves the page.
    package func respond(to request: Request) -> Answer {
        StatusResponders.answer(request, access) { viewer in
            do {
                return page(try await scan(viewer), QueryFields(request.query)).response(for: viewer)
            } catch { return .text(.internalServerError, "failed to scan the store: \(error)") }
        }
    }

    private func page(_ report: ScanReport, _ fields: QueryFields) -> Page {
        let table = Table.scan(report, in: .page).html(
            Table.Order(fields, path: Self.pagePath), pageSize: Self.pageSize)
        return Page(
            title: "Vulnerabilities", refresh: false,
            "<h1>Vulnerable and outdated modules</h1><p>\(Markup.escaped(report.summary))</p>\(table)")
    }
}
