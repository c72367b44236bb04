import Access
import GoModule
import HTTPFront
import OCI
import Support

/// Runs an `UpstreamProbe` for a child or a client node. The caller must be able to pull from a source, and needs a login
/// or access to its private content. All other sources are left out without a request, like those that do not exist.
package struct UpstreamProbeResponder: Responder {
    private let probe: UpstreamProbe
    private let access: AccessRules

    package init(_ probe: UpstreamProbe, access: AccessRules) {
        self.probe = probe
        self.access = access
    }

    package func respond(to request: Request) -> Answer {
        if let refusal = request.readOnlyRefusal { return refusal }
        return .later {
            switch await access.scope(of: request) {
            case .failure(let refusal): .text(refusal.status, refusal.reason, headers: refusal.headers)
            case .success(let scope): await response(to: request, scope)
            }
        }
    }

    private func response(to request: Request, _ scope: AccessScope) async -> Response {
        // `scope` has refused an invalid login.
        let hasLogin = request.headers["Authorization"] != nil
        let grant: AccessRule.Grant = hasLogin ? .public : .private
        let fields = QueryFields(request.query)
        let asked = fields.values("sources").flatMap { $0.split(separator: ",") }.map(String.init)
        let sources = asked.prefix(UpstreamProbe.sourceLimit).filter { source in
            guard source != UpstreamReach.modules else {
                return (try? ModulePattern("*")).map { scope.gives(grant, of: $0) } ?? false
            }
            guard let host = try? RegistryHost(source) else { return false }
            if probe.directory.hosts.contains(host) { return hasLogin }
            return scope.gives(grant, of: probe.directory.upstream(host)?.host ?? host)
        }
        let timeout = fields.values("timeout").first.flatMap { UInt16($0) } ?? 4000
        let results = await probe.reach(sources, within: .milliseconds(timeout))
        var response = Response.json((try? JSONCoding.encode(results)) ?? [])
        response.headers["Cache-Control"] = "no-store"
        return response
    }
}
