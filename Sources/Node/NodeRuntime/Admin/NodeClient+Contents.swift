import ContentAdmin
import HTTPFront
import StatusReport

/// Accesses content through a running node, with the same routes that other clients use.
extension NodeClient: ContentsAccess {
    package func list(_ query: ContentQuery, _ form: ContentListFormat) async throws -> any BodyProducer {
        try await call(ContentRoutes.list, (query, form)).body
    }

    package func remove(_ name: String, _ mode: RemovalMode) async throws -> RemovalReport? {
        guard case .report(let report) = try await call(ContentRoutes.remove, (name, mode)) else {
            return nil
        }
        return report
    }

    package func account(of name: String) async throws -> ContentExplanation {
        try await call(ContentRoutes.explain, name)
    }
}
