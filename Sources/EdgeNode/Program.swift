import FleetFeature
import HostingFeature
import NodeCommands

/// The edgenode program: the cache, with hosting and the fleet above it.
@main
enum Program {
    static func main() async {
        await EdgeNodeCommand.main(features: [HostingFeature.self, FleetFeature.self])
    }
}
