import PullThrough
import Testing
import Upstream

@testable import RegistryCore

struct RegistryFailuresTests {
    private static func refusal(_ status: Int) -> FetchFailure {
        .upstream(.refused(UpstreamErrorResponse(upstream: "registry", status: status)))
    }

    /// Each failure with its kind, and with the statuses for a manifest and for a blob.
    private static let failures: [(FetchFailure, FailureKind, [Int])] = [
        (refusal(404), .notFound, [404, 404]),
        (refusal(429), .unavailable, [503, 404]),
        (refusal(500), .unavailable, [503, 404]),
        (.upstream(.unreachable(upstream: "registry", reason: "no route")), .unavailable, [503, 404]),
        (.mismatch("wrong digest"), .unavailable, [502, 404]),
        (.store("I/O error"), .unavailable, [500, 500]),
    ]

    @Test(arguments: failures)
    func kindDoesNotDependOnTheStatus(failure: FetchFailure, kind: FailureKind, statuses: [Int]) {
        let errors = [RegistryFailures.Wanted.Kind.manifest, .blob].map {
            RegistryFailures.answer(failure, .init(kind: $0, name: "app", isMirrored: false)) { _ in
                .denied("no access")
            }
        }
        #expect(errors.map(\.kind) == [kind, kind])
        #expect(errors.map(\.status.code) == statuses)
    }
}
