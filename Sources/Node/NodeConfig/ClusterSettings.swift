import FeatureSettings
import Glibc
import Gossip

/// The `[cluster]` section. It is unused unless the node has joined a cluster or has a static member list.
package struct ClusterSettings: Sendable, Equatable {
    /// The address for both UDP and TCP. `::` also accepts IPv4; `0.0.0.0` accepts only IPv4.
    package var listen = ListenAddress(trusted: Self.everywhere(), port: 4891)
    /// The address that peers connect to. If nil, it is derived from `listen` and the network interfaces.
    package var advertise: ListenAddress?
    package var seeds: [ListenAddress] = []
    package var zoneOrder: [Zone] = []
    /// The number of nodes in the zone that keep each cached item. With 1, nothing is copied.
    package var copies = Self.defaultCopies
    /// The limit for uploads to peers in bytes per second; 0 means unlimited.
    package var uploadRate: Int64 = 0
    package var uploadStreams = 64
    package var strictExpiry = false
    /// Whether peers may use this node as their parent.
    package var isParent = false
    /// If the revocation list is older than this, private content and mutable names are not exchanged with
    /// peers. Zero disables the check.
    package var revocationMaxAge = Duration.zero
    /// A file with the token that the node joins with at startup if it is not yet in a cluster.
    package var joinTokenFile: String?
    /// A file with the cluster secret, for clusters with a static member list. Other targets read this and
    /// `members` from `NodeMode`.
    var secretFile: String?
    var members: [StaticMember] = []
    /// The Secret in the pod's namespace through which the pods find each other, and form a cluster unless they have a member list.
    package var kubernetesSecret: String?
    /// The API that has `kubernetesSecret`.
    package var kubernetes = KeepSettings.Kubernetes()

    package static let defaultCopies = 2

    /// The default listen host: all IPv4 addresses, or all IPv6 addresses on an IPv6-only machine.
    package static func everywhere(among interfaces: [String] = NetworkInterfaces.addresses) -> String {
        let outward = NetworkInterfaces.outward(interfaces)
        return !outward.isEmpty && outward.allSatisfy { $0.contains(":") } ? "::" : "0.0.0.0"
    }

    /// The numeric address to bind to.
    package var host: String {
        switch listen.host {
        case "::": NetworkInterfaces.hasIPv6 ? "::" : "0.0.0.0"
        case "localhost": "127.0.0.1"
        default: listen.host
        }
    }
}

extension ClusterSettings: ConfigurationSection {
    package static let tableName = "cluster"

    /// A reload can change the number of copies, and replace one static member list with another. Every other
    /// change requires a restart.
    package mutating func reload(_ new: Self, report: inout ReloadReport) {
        if copies != new.copies { report.taken.append("\(Self.reportName).copies") }
        copies = new.copies
        if !members.isEmpty, !new.members.isEmpty, members != new.members {
            members = new.members
            report.taken.append("\(Self.reportName).member")
        }
        if self != new { report.needRestart.append(Self.reportName) }
    }

    init(_ section: SectionReader, api: KeepSettings.Kubernetes, environment: [String: String]) {
        self.init()
        listen = section.read("listen", .address, or: listen)
        if listen.port == 0 {
            section.refuse("listen", "must have a fixed port that peers can connect to, not 0")
        }
        advertise = section.read("advertise", .optionalAddress, or: advertise)
        if let given = advertise,
            Endpoint(host: given.host, port: UInt16(clamping: given.port)) == nil
        {
            section.refuse(
                "advertise",
                "\"\(given)\" must be an IP address and port that peers can reach, such as \"192.0.2.10:4891\""
            )
        }
        seeds = section.read("seeds", .addressList, or: seeds)
        zoneOrder = section.read("zone_order", .zones, or: zoneOrder)
        copies = section.read("copies", .integer(1...64), or: copies)
        uploadRate = section.read("upload_rate", .bytesPerSecond, or: uploadRate)
        uploadStreams = section.read("upload_streams", .integer(1...4096), or: uploadStreams)
        isParent = section.read("parent", .flag, or: isParent)
        strictExpiry = section.read("strict_expiry", .flag, or: strictExpiry)
        revocationMaxAge = section.read(
            "revocation_max_age", .anyDuration,
            or: revocationMaxAge)
        joinTokenFile = section.read("join_token_file", .path, or: nil)
        secretFile = section.read("secret_file", .path, or: nil)
        for table in section.list("member") {
            if let member = readMember(table) { members.append(member) }
        }
        if members.isEmpty != (secretFile == nil) {
            section.refuse(
                "secret_file",
                "secret_file and [[cluster.member]] must be set together; a node that joined with a token needs neither"
            )
        }
        if !members.isEmpty, revocationMaxAge > .zero {
            section.refuse(
                "revocation_max_age",
                "cannot be used with [[cluster.member]], which has no revocation list; to revoke a node, remove it from the member list"
            )
        }
        readKubernetes(section, api: api, environment: environment)
        section.finish()
    }

    private mutating func readKubernetes(
        _ section: SectionReader, api: KeepSettings.Kubernetes, environment: [String: String]
    ) {
        let name = section.read("kubernetes_secret", .string, or: "")
        guard !name.isEmpty else { return }
        guard name.utf8.count <= 253, name.first != ".",
            name.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-.".utf8.contains)
        else {
            return section.refuse("kubernetes_secret", "must be the name of a Secret in the pod's namespace")
        }
        kubernetes = api
        if !api.server.hasPrefix("https://") {
            kubernetes.server = KeepSettings.Kubernetes(environment: environment).server
        }
        guard !kubernetes.server.isEmpty else {
            return section.warn("kubernetes_secret", "has no effect outside a Kubernetes pod")
        }
        kubernetesSecret = name
        // The first interface of a Kubernetes machine may be a bridge that other machines cannot reach.
        guard advertise == nil, let host = environment["POD_IP"], Endpoint(host: host, port: 1) != nil else {
            return
        }
        if host.contains(":"), !section.has("listen") {
            listen = ListenAddress(trusted: "::", port: listen.port)
        }
        if listen.host == "::" || listen.host == "0.0.0.0" && !host.contains(":") {
            advertise = ListenAddress(trusted: host, port: listen.port)
        }
    }

    private func readMember(_ section: SectionReader) -> StaticMember? {
        let key = section.read("key", .optionalNodeKey, or: nil)
        let address = section.read("address", .optionalAddress, or: nil)
        let zone = section.read("zone", .zone, or: .standard)
        let roles = section.read("roles", .roles, or: [])
        section.finish()
        guard let key else {
            if !section.has("key") {
                section.refuse("key", "is missing; run `edgenode key` on that node to print it")
            }
            return nil
        }
        return StaticMember(key: key, zone: zone, roles: roles, address: address.map { "\($0)" })
    }
}

extension SettingKind where Value == ListenAddress {
    static var address: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> ListenAddress in
            try parsed { () throws(QuantityError) in try ListenAddress(parsing: text) }
        }
    }
}

extension SettingKind where Value == ListenAddress? {
    /// `host:port`; the empty string is nil.
    static var optionalAddress: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> ListenAddress? in
            text.isEmpty ? nil : try parsed { () throws(QuantityError) in try ListenAddress(parsing: text) }
        }
    }
}

extension SettingKind where Value == [ListenAddress] {
    /// Like `addresses`, but the list may be empty.
    static var addressList: SettingKind {
        SettingKind<ListenAddress>.address.list()
    }
}

extension SettingKind where Value == Zone {
    static var zone: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> Zone in
            try parsed { () throws(Zone.Malformed) in try Zone(text) }
        }
    }
}

extension SettingKind where Value == [Zone] {
    static var zones: SettingKind {
        SettingKind<Zone>.zone.list()
    }
}

extension SettingKind where Value == Roles {
    static var roles: SettingKind {
        SettingKind<[String]>.strings.map { (texts: [String]) throws(InvalidSetting) -> Roles in
            guard let roles = Roles(names: texts) else {
                throw InvalidSetting(
                    "contains an unknown role; expected one of: \(Roles.knownNames.joined(separator: ", "))")
            }
            return roles
        }
    }
}

extension SettingKind where Value == NodeID {
    /// The public key of a node, as `edgenode key` prints it.
    static var nodeKey: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> NodeID in
            do throws(NodeIDError) { return try NodeID(parsing: text) } catch {
                throw InvalidSetting("\(error); run `edgenode key` on that node to print its key")
            }
        }
    }
}

extension SettingKind where Value == NodeID? {
    static var optionalNodeKey: SettingKind {
        SettingKind<NodeID>.nodeKey.map { (key: NodeID) -> NodeID? in key }
    }
}

extension SettingKind where Value == [NodeID] {
    /// Public keys of nodes, as `edgenode key` prints them.
    package static var nodeKeys: SettingKind {
        SettingKind<NodeID>.nodeKey.list()
    }
}
