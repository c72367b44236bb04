import Gossip
import Upstream

/// How a node is attached to other nodes, according to its settings and its enrollment.
package struct NodeMode: Sendable, Equatable {
    package enum Site: Sendable, Equatable {
        case absent
        /// The enrollment contains secrets.
        case enrolled(SiteEnrollment)
        /// The node has joined a site, and runs as if its link were down.
        case corrupt(ConfigurationError)
        /// The node is a client node. The enrollment contains its login.
        case client(ClientEnrollment)
        /// The node is a client node, and runs as if its site's nodes were down.
        case corruptClient(ConfigurationError)

        package var failure: ConfigurationError? {
            switch self {
            case .corrupt(let error), .corruptClient(let error): error
            case .absent, .enrolled, .client: nil
            }
        }

        var client: ClientEnrollment? { if case .client(let enrollment) = self { enrollment } else { nil } }

        var isClientNode: Bool {
            switch self {
            case .client, .corruptClient: true
            case .absent, .enrolled, .corrupt: false
            }
        }
    }

    package enum Parent: Sendable, Equatable {
        case url(Upstream)
        /// The members that set `cluster.parent`.
        case cluster
        /// A head office node, at which this node logs in with the bearer token of its enrollment.
        case enrollment(Upstream, login: String)
        /// The site's nodes, behind `UpstreamOrigin.site`. It is the only parent of a client node.
        case site(Upstream)

        /// Nil for the cluster, whose members are found through gossip.
        package var upstream: Upstream? {
            switch self {
            case .url(let upstream), .enrollment(let upstream, _), .site(let upstream): upstream
            case .cluster: nil
            }
        }
    }

    package enum Cluster: Sendable, Equatable {
        /// The node runs alone until its data directory has a certificate, from a command or from the token file.
        case invitation(tokenFile: String?)
        /// Like `invitation`, but the node can also certify itself with the keys in a Kubernetes Secret.
        case kubernetes(tokenFile: String?)
        /// The configuration lists the members.
        case memberList(MemberList)
        /// The site's profile lists the members, among them this node with the key `nodeKey`.
        case site(MemberList, name: String, nodeKey: String)

        /// Nil if the members have certificates instead.
        package var list: MemberList? {
            switch self {
            case .memberList(let list), .site(let list, _, _): list
            case .invitation, .kubernetes: nil
            }
        }

        /// The file with which the node joins at startup.
        package var tokenFile: String? {
            switch self {
            case .invitation(let file), .kubernetes(let file): file
            case .memberList, .site: nil
            }
        }
    }

    package struct MemberList: Sendable, Equatable {
        package let members: [StaticMember]
        package let secretFile: String
    }

    package private(set) var site = Site.absent
    /// In the order in which they are tried.
    package private(set) var parents: [Parent] = []
    package private(set) var cluster = Cluster.invitation(tokenFile: nil)

    /// Whether the node has joined a site as a member, even if its enrollment is corrupt.
    package var isEnrolled: Bool { site != .absent && !isClientNode }
    /// Whether the node is a client node, even if its enrollment is corrupt.
    package var isClientNode: Bool { site.isClientNode }
    /// Nil unless the node is a client node with a valid enrollment.
    package var client: ClientEnrollment? { site.client }
}

extension NodeMode {
    init(_ configuration: NodeConfiguration, site: Site) {
        let files = SiteEnrollment.Files(dataDirectory: configuration.node.dataDirectory)
        let settings = configuration.cluster
        self.site = site
        parents = configuration.parents.map { parent in
            if parent.base.origin == .cluster { return .cluster }
            if site.isClientNode { return .site(parent) }
            guard case .enrolled(let enrollment) = site, configuration.upstream.parentTokenFile == files.login
            else { return .url(parent) }
            return .enrollment(parent, login: enrollment.login)
        }
        if site.isClientNode {
            cluster = .invitation(tokenFile: nil)
        } else if let secretFile = settings.secretFile {
            if case .enrolled(let enrollment) = site, secretFile == files.clusterSecret {
                // Each node configures the site's clients, so it is already trusted to choose their images.
                var members = settings.members
                for index in members.indices { members[index].roles.insert(.trustedInZone) }
                let list = MemberList(members: members, secretFile: secretFile)
                cluster = .site(list, name: enrollment.profile.site.name, nodeKey: enrollment.key)
            } else {
                cluster = .memberList(MemberList(members: settings.members, secretFile: secretFile))
            }
        } else if settings.kubernetesSecret != nil, site.failure == nil {
            // With a corrupt enrollment, the pod would form a cluster of its own in place of the site's.
            cluster = .kubernetes(tokenFile: settings.joinTokenFile)
        } else {
            cluster = .invitation(tokenFile: settings.joinTokenFile)
        }
    }
}
