import HostingConfig
import NodeConfig

extension SectionList {
    /// The sections of a site's node, which has hosting and the fleet. A head office checks settings against them.
    package static let ofSite = SectionList(HostingSections.all + [FleetSettings.self])
}
