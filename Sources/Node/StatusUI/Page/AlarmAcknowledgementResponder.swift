import Access
import HTTPFront
import StatusReport

/// Serves `DELETE /api/v1/alarms?until=<time>`, which acknowledges the alarms up to that time. It also
/// accepts POST, because HTML forms cannot send DELETE.
package struct AlarmAcknowledgementResponder: Responder {
    package static let path = "/api/v1/alarms"

    private static let listed = "the alarms are listed at /api/v1/status"

    package let source: any StatusSource
    package let access: any AccessControl

    package func respond(to request: Request) -> Answer {
        guard request.method == .delete || request.method == .post else {
            return .now(
                .text(
                    .methodNotAllowed, "use DELETE to clear alarms; \(Self.listed)",
                    headers: ["Allow": "DELETE, POST"]))
        }
        // Prevent CSRF: a browser also sends the user's password with a form from another site.
        if let origin = request.headers["Origin"], origin != request.ownAddress {
            return .now(.text(.forbidden, "cross-site requests are not allowed"))
        }
        guard let time = QueryFields(request.query).values("until").last, !time.isEmpty else {
            return .now(
                .text(
                    .badRequest,
                    "the query parameter `until` is required, for example ?until=2030-01-31T12:00:00.000Z"))
        }
        let verdict = access.admit(request, to: .node)
        return .later {
            do throws(AccessDenial) {
                try await verdict.verdict().get().demand(.operator, "to clear alarms", request)
            } catch {
                return .text(error.status, error.reason, headers: error.headers)
            }
            source.alarmsSeen(until: time)
            return Response(status: Status(303), headers: ["Location": "/", "Cache-Control": "no-store"])
        }
    }
}
