import FleetFeature
import HostingFeature
import NodeCommands
import NodeRuntime

/// The edgenode program: the cache, with hosting and the fleet above it.
@main
enum Program {
    static let features: [any Feature.Type] = [HostingFeature.self, FleetFeature.self]

    static func main() async { await EdgeNodeCommand.main(features: features) }
}
