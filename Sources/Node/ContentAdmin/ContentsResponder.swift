import Access
import FoundationEssentials
import HTTPFront
import Replication
import StatusReport
import Support

/// Serves `/api/v1/contents`, which lists cached content, explains why content is not served, and removes
/// content (docs/reference/http.md).
///
/// Callers see only content that they may pull. Explanations, which include access details, require the
/// `viewer` role, and removal requires the `operator` role.
package struct ContentsResponder: Responder {
    package static let path = "/api/v1/contents"
    package static let accountPath = path + "/why"

    private let contents: StoreContents
    private let access: AccessRules

    package static func routes(_ contents: StoreContents, access: AccessRules) -> [Router.Route] {
        let responder = ContentsResponder(contents: contents, access: access)
        return [
            Router.Route(.exact(path), about: "list cached content; DELETE removes it", responder),
            Router.Route(.exact(accountPath), about: "explain why content is or is not served", responder),
        ]
    }

    package func respond(to request: Request) -> Answer {
        let isRemoval = request.method == .delete && request.target == Self.path
        guard isRemoval || request.method == .get || request.method == .head else {
            let allowed = request.target == Self.path ? "GET, HEAD, DELETE" : "GET, HEAD"
            return .now(
                .text(.methodNotAllowed, "Method not allowed; use \(allowed).", headers: ["Allow": allowed]))
        }
        return .later {
            do {
                let viewer = try await StatusViewer(request, access)
                if isRemoval { return try await removal(request, viewer.admission) }
                if request.target == Self.accountPath { return try await account(request, viewer) }
                return try await list(request, viewer)
            } catch let refusal as AccessDenial {
                return Self.refused(refusal)
            } catch let refusal as HostingRefusal {
                return .text(.forbidden, "\(refusal)")
            } catch let failure as CommandFailure {
                let status: Status =
                    switch failure.status {
                    case .usage: .badRequest
                    case .noPermission: .forbidden
                    default: .internalServerError
                    }
                return .text(status, failure.message)
            } catch {
                return .text(.internalServerError, "Failed to read the store's contents: \(error)")
            }
        }
    }

    private static func refused(_ refusal: AccessDenial) -> Response {
        .text(refusal.status, refusal.reason, headers: refusal.headers)
    }

    private func list(_ request: Request, _ viewer: StatusViewer) async throws -> Response {
        let query = try ContentQuery(QueryFields(request.query))
        let form: ContentListFormat =
            request.headers["Accept"] == ContentListFormat.lines.contentType ? .lines : .json
        return Response(
            status: .ok, headers: ["Content-Type": form.contentType, "Cache-Control": "no-store"],
            body: .stream(length: nil, try await contents.list(query, form, for: viewer)))
    }

    private func account(_ request: Request, _ viewer: StatusViewer) async throws -> Response {
        try viewer.admission.demand(.viewer, "to view access details", request)
        return try Self.json(
            try await contents.account(of: try QueryFields(request.query).name(), for: viewer))
    }

    private func removal(_ request: Request, _ admission: Admission) async throws -> Response {
        try admission.demand(.operator, "to remove content", request)
        let fields = QueryFields(request.query)
        let name = try fields.name()
        let (isDryRun, isConfirmed) = (try fields.flag("dry_run"), try fields.flag("confirm"))
        let report = try await contents.remove(
            name,
            isDryRun
                ? .dryRun
                : try fields.flag("forget_checksum")
                    ? .forgettingChecksums : isConfirmed ? .confirmed : .unconfirmed,
            client: request.remoteAddress?.ipAddress, user: admission.user
        ) { action, resource in
            let admission = try await access.admit(request, to: resource).verdict().get()
            if let refusal = admission.refusal(of: action, on: resource, request) { throw refusal }
        }
        guard let report else { return .text(.notFound, "\(name) is not cached") }
        return try Self.json(report, status: report.pins.isEmpty ? .ok : Status(409))
    }

    private static func json(_ value: some Encodable, status: Status = .ok) throws -> Response {
        .json(Array(try ContentsJSON.encoder().encode(value)) + [UInt8(ascii: "\n")], status: status)
    }
}

/// The JSON encoding of content reports.
package enum ContentsJSON {
    package static func encoder() -> JSONEncoder {
        let encoder = JSONEncoder(formatting: [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes])
        encoder.dateEncodingStrategy = .iso8601
        return encoder
    }

    package static func decoder() -> JSONDecoder {
        let decoder = JSONDecoder()
        decoder.dateDecodingStrategy = .iso8601
        return decoder
    }
}
