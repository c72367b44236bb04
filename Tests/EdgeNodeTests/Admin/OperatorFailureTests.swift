import Access
import ContentAdmin
import FleetHeadOffice
import FleetModel
import HTTPFront
import NIOCore
import OperatorAPI
import PullThrough
import StatusUI
import Support
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeRuntime

@Suite("The statuses for the errors of operator routes")
struct OperatorFailureTests {
    private struct Unexpected: Error {}

    private struct Administrator: AccessControl {
        func admit(_ request: Request, to resource: AccessResource) -> AccessDecision {
            .now(.success(.command))
        }
    }

    private static let errors: [any Error] = [
        CommandFailure(.usage, "a"), CommandFailure(.incomplete, "b"), CommandFailure(.noPermission, "c"),
        Unexpected(),
    ]

    /// Sends the request of a command, and returns the status for each of `errors` in the handler.
    private func statuses<Input, Output>(_ route: OperatorRoute<Input, Output>, _ input: Input) async throws
        -> [Int]
    {
        let outgoing = try route.request.encode(input)
        let parts = outgoing.target(at: route.rules.path).split(separator: "?").map(String.init)
        let request = Request(
            method: route.rules.method, target: parts[0], query: parts.dropFirst().first,
            body: outgoing.body.map { ByteBuffer(bytes: $0) })
        var statuses: [Int] = []
        for error in Self.errors {
            let routes = OperatorDispatcher.routes(
                [route.handler { _, _ in throw error }], access: Administrator(), audit: NoAuditLog())
            statuses.append(await Router(routes).respond(to: request).response().status.code)
        }
        return statuses
    }

    @Test func fleetRoutesKeepTheirReleasedStatuses() async throws {
        #expect(try await statuses(FleetRoutes.forget, "shop") == [400, 422, 422, 500])
        #expect(
            try await statuses(RolloutRoutes.promote, RolloutRequest("till", ())) == [400, 422, 422, 500])
        #expect(try await statuses(RecoveryRoutes.change, RecoveryRequest(.open)) == [400, 503, 503, 503])
        #expect(try await statuses(SiteRoutes.list, nil) == [400, 503, 503, 503])
        #expect(try await statuses(SettingsRoutes.change, SettingsChange()) == [400, 503, 503, 503])
        let query = DiagnosticQuery(.logs, site: "shop")
        #expect(try await statuses(DiagnosticRoutes.ask, query) == [400, 422, 422, 503])
    }

    @Test func nodeRoutesKeepTheirReleasedStatuses() async throws {
        #expect(try await statuses(ContentRoutes.explain, "nginx") == [400, 500, 403, 500])
        #expect(try await statuses(PinRoutes.add, .init(pattern: "a")) == [500, 422, 500, 500])
        #expect(try await statuses(ScanResponder.report, ()) == [500, 500, 500, 500])
        #expect(try await statuses(AdminProtocol.reload, .init()) == [500, 500, 500, 500])
    }
}
