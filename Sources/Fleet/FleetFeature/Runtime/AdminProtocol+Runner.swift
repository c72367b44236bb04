import FleetSite
import NodeRuntime
import OperatorAPI

extension AdminProtocol {
    static let runner = OperatorRoute<RunnerService.Request, RunnerService.Reply?>(
        admin: "runner", request: .arguments, response: .optionalField("runner"),
        audit: .record(.rollout) { request, reply, user in
            guard reply?.changed == true else { return nil }
            let details = request.status.map { [$0.state.rawValue] } ?? []
            return AuditNote(request.name, "runner \(request.action.rawValue)", by: user, details: details)
        })
}
