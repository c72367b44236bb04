import Glibc
import HTTPFront

/// The state on which requirements depend. Content that has met them continues to do so until this value changes.
package struct PolicyGeneration: Equatable, Sendable {
    package protocol Source: AnyObject, Sendable {
        /// Called on the event loop.
        var generation: PolicyGeneration { get }
    }

    /// Exceptions and remembered signatures expire.
    private let minute = time(nil) / 60
    private let database: Double?

    /// - Parameter database: the time of the vulnerability database.
    package init(database: Double?) { self.database = database }
}

/// Ends the reuse of cached responses when the generation changes.
package struct PolicyGenerationResponder: Responder {
    private struct Reuse: ResponseReuse {
        let inner: any ResponseReuse
        let generation: PolicyGeneration
        let source: any PolicyGeneration.Source

        var isLasting: Bool { inner.isLasting }
        func count(uses: Int) { inner.count(uses: uses) }
        func use(for client: String?) -> Bool { source.generation == generation && inner.use(for: client) }
    }

    private let inner: any Responder
    private let source: any PolicyGeneration.Source

    package init(_ inner: any Responder, generation: any PolicyGeneration.Source) {
        (self.inner, source) = (inner, generation)
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func respond(to request: Request) -> Answer {
        guard request.wantsReuse else { return inner.respond(to: request) }
        let (generation, answer) = (source.generation, inner.respond(to: request))
        guard case .now(var response) = answer, let reuse = response.reuse else { return answer }
        response.reuse = Reuse(inner: reuse, generation: generation, source: source)
        return .now(response)
    }
}
