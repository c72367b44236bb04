import FleetHeadOffice
import FleetModel
import FoundationEssentials
import StatusReport
import Support

extension NodeClient {
    func fleet() async throws -> FleetStatus {
        try FleetResponder.decoder().decode(FleetStatus.self, from: try await api(FleetResponder.statusPath))
    }

    /// - Parameter action: the rest of the path and the query, such as `/promote`.
    func history(of name: String) async throws -> RolloutHistory {
        try FleetResponder.decoder().decode(
            RolloutHistory.self,
            from: try await api(FleetResponder.rolloutsPath + PercentEncoding.encodeQuery(name)))
    }

    func changeRollout(
        _ name: String, _ action: String = "", method: HTTPVerb = .post, draft: RolloutDraft? = nil,
        ifRevision: Int? = nil
    )
        async throws -> RolloutChange
    {
        var path = FleetResponder.rolloutsPath + PercentEncoding.encodeQuery(name) + action
        if let ifRevision {
            // A node that would ignore the condition has no history either. A usage error means a new rollout.
            do { _ = try await history(of: name) } catch let failure as CommandFailure
                where failure.status == .usage
            {}
            path += (action.contains("?") ? "&" : "?") + "if-revision=\(ifRevision)"
        }
        let body = try draft.map { try FleetResponder.encoder().encode($0) }
        return try FleetResponder.decoder().decode(
            RolloutChange.self, from: try await api(path, method: method, body: body))
    }
}
