import FleetConfig
import FleetModel
import NodeTrust

@testable import NodeConfig

enum TestKeys {
    static let own = "edgenode-ed25519:H12mHejhStUqrvoQo5uhB0RLdIWfwqXWY1Q9HDkbQfs"
    static let peer = "edgenode-ed25519:11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"
    static let signer = "edgenode-ed25519:mRlfw00el3YMl864Xpg3_ZawLlFfRCW1U-Cd6J3Y4Sk"

    /// The settings of a cluster whose members the configuration lists.
    static let memberList = "cluster = { secret_file = \"/secret\", member = [{ key = \"\(own)\" }] }\n"
}

extension SiteEnrollment {
    /// One of two nodes of the site `shop`.
    static var shop: SiteEnrollment {
        var site = SiteRecord(id: "1", name: "shop")
        site.labels = ["region=north"]
        site.nodes = [
            SiteRecord.Node(key: TestKeys.peer, name: "two", enrolled: 0, address: "10.0.0.2:4891"),
            SiteRecord.Node(key: TestKeys.own, name: "one", enrolled: 0, address: "10.0.0.1:4891"),
        ]
        var profile = SiteProfile(
            site: site, secret: "", parents: ["https://hq.test"], signers: [TestKeys.signer])
        profile.hostedContent = ["oci/site", "go/corp.example"]
        var enrollment = SiteEnrollment(id: "1", key: TestKeys.own, login: "login", profile: profile)
        enrollment.authority = "PEM"
        return enrollment
    }
}

extension NodeMode.Site {
    static var shop: Self { .enrolled(.shop) }
    static var damaged: Self { .corrupt(SiteEnrollment.corruption(in: "/data")) }

    /// Parses the file `cluster.toml` of a node whose data directory `/data` is in this state.
    func parse(_ text: String = "", _ environment: [String: String] = [:]) throws(ConfigurationError)
        -> NodeConfiguration.Parsed
    {
        let variables = environment.merging(["EDGENODE_NODE_DATA_DIR": "/data"]) { $1 }
        return try NodeConfiguration.parse(
            text, environment: variables, file: "cluster.toml", sections: .ofSite
        ) {
            (_: String) throws(ConfigurationError) -> SiteEnrollment? in
            switch self {
            case .absent, .client, .corruptClient: return nil
            case .enrolled(let enrollment): return enrollment
            case .corrupt(let error): throw error
            }
        }
    }
}
