import HTTPFront

/// Shows a `BypassMonitor` the responses to pulls that are no cache hits.
package struct BypassObserver: Responder {
    private let inner: any Responder
    private let monitor: BypassMonitor

    /// Puts an observer in front of the routes of the registry and the module proxy.
    package static func observing(_ routes: [Router.Route], for monitor: BypassMonitor) -> [Router.Route] {
        routes.map { route in
            guard route.path == "/v2/" || route.path == "/" else { return route }
            return route.wrapped { BypassObserver(inner: $0, monitor: monitor) }
        }
    }

    package func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
        inner.takesUpload(method, target)
    }

    package func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? { inner.publicFile(at: target) }

    package func respond(to request: Request) -> Answer {
        let answer = inner.respond(to: request)
        guard case .later(let work) = answer, request.method == .get || request.method == .head else {
            return answer
        }
        return .later {
            let response = await work()
            if !Task.isCancelled { monitor.note(response, to: request) }
            return response
        }
    }
}
