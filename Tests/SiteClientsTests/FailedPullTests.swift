import FleetModel
import FleetProblems
import HTTPFront
import Problems
import RegistryCore
import Testing

@testable import SiteClients

struct FailedPullTests {
    private static let hex = String(repeating: "a", count: 64)

    @Test(
        arguments: [
            ("/v2/team/app/manifests/1", 404, "quay.io/team/app:1"),
            ("/v2/team/app/manifests/sha256:\(hex)", 502, "quay.io/team/app@sha256:aaaaaaaaaaaa"),
            ("/v2/team/app/blobs/sha256:\(hex)", 502, "a layer of quay.io/team/app"),
            ("/v2/team/app/blobs/sha256:\(hex)", 401, nil),
            ("/v2/team/app/manifests/sha256-\(hex).sig", 404, nil),
            ("/v2/team/app/manifests/sha256-\(hex)", 404, nil),
            ("/v2/team/app/referrers/sha256:\(hex)", 502, nil),
            ("/v2/team/app/tags/list", 502, nil),
            ("/v2/", 401, nil),
            ("/example.com/lib/@v/v1.0.0.zip", 502, "example.com/lib@v1.0.0"),
            ("/example.com/lib/@v/v1.0.0.mod", 404, nil),
            ("/example.com/lib/@v/list", 502, nil),
        ] as [(String, Int, String?)])
    func ignoresTheProbesOfClients(target: String, status: Int, name: String?) {
        #expect(
            PullFailure(Request(target: target, query: "ns=quay.io"), status: status)?.name
                == name)
    }

    private static func unavailable(_ name: String, _ reason: String = "") -> Problem {
        Problem(.pullUnavailable, subject: name, ["reason": reason])
    }

    @Test(
        arguments: [
            (
                RegistryError(.forbidden, .denied, "no", detail: ["outside_scope": "a/b"]),
                "pull_outside_scope"
            ),
            (RegistryError(.forbidden, .denied, "a/b is outside the scope of site a"), "pull_denied"),
            (RegistryError(Status(401), .unauthorized, "log in"), "pull_unauthorized"),
            (RegistryError(.notFound, .manifestUnknown, "no"), "pull_not_found"),
            (
                RegistryError(.notFound, .manifestUnknown, "no", headers: ["Retry-After": "5"]),
                "pull_unavailable"
            ),
            (
                RegistryError(.notFound, .nameUnknown, "no", headers: ["Retry-After": "5"]),
                "pull_registry_unknown"
            ),
            (RegistryError(.badRequest, .nameInvalid, "no"), "pull_name_invalid"),
            (RegistryError(.badGateway, .unknown, "no"), "pull_unavailable"),
        ] as [(RegistryError, String)])
    func theCauseDoesNotDependOnTheMessage(error: RegistryError, code: String) throws {
        let request = Request(target: "/v2/a/b/manifests/1", query: nil)
        let failure = try #require(PullFailure(request, status: error.status.code))
        #expect(failure.cause(in: error.response).code == code)
        #expect(failure.cause(in: nil).code == "pull_timed_out")
    }

    @Test func aFailureEndsWithASuccessOrAfterADay() {
        var log = FailedPullLog()
        for client in ["a", "b", "b"] {
            log.add("/1", cause: Self.unavailable("app:1", "down\n"), client: client, at: 100)
        }
        #expect(
            log.summary(at: 100) == [
                FailedPull(name: "app:1", reason: "down?", clients: 2, code: "pull_unavailable")
            ])
        log.noteSuccess("/1", client: "a")
        #expect(log.summary(at: 100).map(\.clients) == [1])
        log.expire(at: 100 + 86_400)
        #expect(log.isEmpty)
    }

    @Test func aChallengeCountsOnlyIfItStaysUnanswered() {
        var log = FailedPullLog()
        log.add(
            "/1", cause: Problem(.pullUnauthorized, subject: "app:1", ["reason": "log in"]), client: "a",
            at: 100)
        #expect(log.summary(at: 105).isEmpty)
        #expect(log.summary(at: 110).count == 1)
    }

    @Test func theLogIsBoundedAndRetriesDoNotReorderIt() {
        var log = FailedPullLog()
        for number in 0..<100 {
            log.add("/\(number)", cause: Self.unavailable("\(number)"), client: "a", at: Int64(number))
        }
        log.add("/90", cause: Self.unavailable("90"), client: "a", at: 200)
        #expect(log.essence.count == 32)
        #expect(log.summary(at: 200).map(\.name) == ["99", "98", "97"])
    }
}
