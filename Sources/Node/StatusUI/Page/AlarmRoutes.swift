import HTTPFront
import OperatorAPI
import StatusReport
import Support

/// The routes that acknowledge the alarms up to a time, which is their input.
package enum AlarmRoutes {
    package static let clear = OperatorRoute<String, Void>(
        .delete, "/api/v1/alarms", summary: "marks alarms as seen", access: access, webPages: .ownPages,
        request: until, response: toStatusPage, failures: .text().distinguishing([]), timeout: .seconds(30),
        audit: .record(.admin, note))

    /// HTML forms cannot send DELETE.
    static let clearFromPage = OperatorRoute<String, Void>(
        .post, "/api/v1/alarms", summary: "does the same for forms", access: access, webPages: .ownPages,
        request: until, response: toStatusPage, failures: .text(), audit: .record(.admin, note))

    package static func handlers(_ source: any StatusSource) -> [OperatorHandler] {
        [clear, clearFromPage].map { $0.handler { time, _ in source.alarmsSeen(until: time) } }
    }

    private static let access = RouteAccess.role(.operator, "to clear alarms")

    private static let until = RequestFormat<String>(
        encode: { OutgoingRequest(query: [("until", $0)]) },
        decode: { request in
            guard let time = request.query.values("until").last, !time.isEmpty else {
                throw CommandFailure(
                    .usage,
                    "the query parameter `until` is required, for example ?until=2030-01-31T12:00:00.000Z")
            }
            return time
        })

    private static let toStatusPage = ResponseFormat<Void>(
        statuses: [303],
        encode: { _ in Response(status: Status(303), headers: ["Location": "/", "Cache-Control": "no-store"])
        },
        decode: { _ in })

    private static func note(until time: String, _: Void, user: String) -> AuditNote? {
        AuditNote("alarms", "clear", by: user, details: ["until \(time.prefix(64))"])
    }
}
