import Glibc
import NodeConfig
import NodeEnvironment
import StatusModel

/// Checks who can use a head office.
enum AccessChecks {
    /// - Parameter isSetUp: whether `edgenode setup` has configured the node.
    static func findings(_ configuration: NodeConfiguration, isSetUp: Bool) -> [Finding] {
        let fleet = DataDirectory(configuration.node.dataDirectory).fleet
        let isHeadOffice =
            isSetUp || ["inventory.jsonl", "drafts.json"].contains { access("\(fleet)/\($0)", F_OK) == 0 }
        guard isHeadOffice, configuration.access.settings.anonymousNetworks == nil else { return [] }
        return [
            .warning(
                "access",
                "clients at any address can use this head office without a login, for example as a public mirror",
                "set access.anonymous_networks = [\"private\"] and run edgenode reload; enrolled sites and logins keep working"
            )
        ]
    }
}
