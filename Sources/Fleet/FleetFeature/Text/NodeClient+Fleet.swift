import FleetHeadOffice
import FleetModel
import NodeRuntime
import OperatorAPI
import Support

extension NodeClient {
    func fleet() async throws -> FleetStatus { try await call(FleetRoutes.status, ()) }

    /// Returns nil if the node cannot say, as one of release 0.5.0.
    /// - Parameter site: nil for the client nodes of the node's own cluster.
    func machines(ofSite site: String?) async -> MachineList? { try? await call(FleetRoutes.machines, site) }

    /// Changes a rollout, unless the node is too old to check the request's precondition.
    func changeRollout<Argument>(
        _ route: OperatorRoute<RolloutRequest<Argument>, RolloutChange>, _ request: RolloutRequest<Argument>
    ) async throws -> RolloutChange {
        if request.expectedRevision != nil {
            // A node that would ignore the condition has no history either. A usage error means a new rollout.
            do { _ = try await call(RolloutRoutes.history, request.name) } catch let failure as CommandFailure
                where failure.status == .usage
            {}
        }
        return try await call(route, request)
    }
}
