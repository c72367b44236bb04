import Access
import FleetModel
import StatusReport

extension StatusViewer {
    /// Whether the caller may see the content and the history of rollouts.
    package var seesRolloutContent: Bool { seesAllNames || admission.role?.includes(.deployer) == true }

    package func view(of list: MachineList) -> MachineList {
        let view = seesMessages ? list : list.hidingMessages(behind: NodeStatus.hiddenMessage)
        return seesRolloutContent ? view : view.hidingTags
    }

    /// Returns the fleet's status as the caller may see it.
    package func view(of fleet: FleetStatus) -> FleetStatus {
        var view = seesMessages ? fleet : fleet.hidingMessages(behind: NodeStatus.hiddenMessage)
        if seesRolloutContent {
            // A deployer must learn why its rollout has failed.
            view.rollouts = fleet.rollouts
            for index in view.sites.indices { view.sites[index].rollouts = fleet.sites[index].rollouts }
        } else {
            view.rollouts = view.rollouts.map(\.hidingContent)
            view.recovery?.hide(behind: NodeStatus.hiddenMessage) { $0 == .rollout }
        }
        return view
    }
}
