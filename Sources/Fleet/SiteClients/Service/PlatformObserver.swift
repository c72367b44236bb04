import HTTPFront

/// Tells the `ClientMonitor` the platform that a client node declares in the request for its profile.
struct PlatformObserver: Responder {
    let inner: any Responder
    let monitor: ClientMonitor

    func respond(to request: Request) -> Answer {
        let answer = inner.respond(to: request)
        guard let platform = ClientContact(query: request.query).platform, let client = request.client else {
            return answer
        }
        return .later {
            let response = await answer.response()
            guard response.status == .ok else { return response }
            let logins = monitor.logins(of: request, from: client)
            let now = monitor.now
            monitor.update { $0.declare(platform, of: client, logins: logins, at: now) }
            return response
        }
    }
}
