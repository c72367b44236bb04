import Fleet
import FleetSync
import FoundationEssentials
import StatusReport
import Support

extension NodeClient {
    func fleet() async throws -> FleetStatus {
        try FleetResponder.decoder().decode(FleetStatus.self, from: try await api(FleetResponder.statusPath))
    }

    /// - Parameter action: the rest of the path and the query, such as `/promote`.
    func changeRollout(
        _ name: String, _ action: String = "", method: HTTPVerb = .post, draft: RolloutDraft? = nil
    )
        async throws -> RolloutChange
    {
        let path = FleetResponder.rolloutsPath + PercentEncoding.encodeQuery(name) + action
        let body = try draft.map { try FleetResponder.encoder().encode($0) }
        return try FleetResponder.decoder().decode(
            RolloutChange.self, from: try await api(path, method: method, body: body))
    }
}
