import FoundationEssentials
import OCI
import Problems
import PullThrough
import Support
import Upstream

/// A node's status, as returned by the status API and shown on the status page. Anonymous callers get only
/// the fields that `publicView` lists.
public struct NodeStatus: Sendable, Codable, Equatable {
    /// The node's display name.
    public var name: String?
    public var version: String
    /// The time since the process started.
    public var uptimeSeconds: Int
    /// The reason why the node cannot serve, or nil if it is ready. A node with an unreachable upstream is
    /// still ready, because it serves cached content.
    public var notReadyBecause: String?
    /// The reason why a cluster member runs standalone, or nil if it does not.
    public var aloneBecause: String?
    /// True on a client node, and nil on any other.
    package var isClientNode: Bool?
    public var store: Store
    public var upstreams: [Upstream]
    /// The registries that have cached content or have been contacted.
    public var registries: [Registry]
    /// The modules that are published to this node and replicated to others, or nil if there are none.
    public var modules: Modules?
    /// The health of hosted content, or nil if the node hosts nothing.
    public var hosted: HostedStatus?
    /// Objects being fetched.
    public var inFlight: [InFlight]
    /// The peers, nearest first, or nil if the node is not in a cluster.
    public var peers: [Peer]?
    /// Nil if the node is not in a cluster.
    package var survival: Survival?
    /// Nil from release 0.6.0 and earlier.
    package var offline: Offline?
    /// Nil if the node is not in a cluster or is still counting.
    package var siteTraffic: SiteTraffic?
    /// The lists that are prefetched on a schedule, or nil if there are none.
    public var warming: [Warming]?
    /// The rollouts that target this node's site, or nil if there are none.
    package var site: SiteSection?
    /// Nil without a `[keep]` section.
    package var keep: Keep?
    package var checks: [Check]?
    /// The certificates that this node presents, or nil if there are none.
    public var certificates: [Certificate]?
    /// The clients that have used plain HTTP since the node began to offer HTTPS, latest first; nil if there are none.
    package var httpClients: [HTTPClient]?
    /// The unacknowledged events and starts of critical problems, oldest first. Each line starts with its time.
    public var alarms: [String]
    /// All present problems, the most severe first. Nil from release 0.5.0 and earlier, as is `alarmDetails`.
    package var activeProblems: [Problem]?
    /// The entries of `alarms`, in the same order.
    package var alarmDetails: [Problem]?

    public struct Store: Sendable, Codable, Equatable {
        /// The disk space used, in bytes.
        public var bytes: Int64
        /// The capacity in bytes, or 0 for no limit.
        public var capacity: Int64
        public var objects: Int
        public var references: Int
        public var evictedObjects: Int
        public var evictedBytes: Int64
        /// The size and the free space of the store's disk.
        public var diskBytes: Int64?
        public var diskFreeBytes: Int64?
        /// The reason why new content is passed through without caching, with the remedy. Nil while caching
        /// works.
        public var notKeptBecause: String?

        public init(
            bytes: Int64 = 0, capacity: Int64 = 0, objects: Int = 0, references: Int = 0,
            evictedObjects: Int = 0, evictedBytes: Int64 = 0
        ) {
            self.bytes = bytes
            self.capacity = capacity
            self.objects = objects
            self.references = references
            self.evictedObjects = evictedObjects
            self.evictedBytes = evictedBytes
        }
    }

    public struct Modules: Sendable, Codable, Equatable {
        public var versions: Int
        /// The target number of replicas of each version. `missingReplicas` counts the versions that have
        /// fewer.
        public var replicas: Int
        public var missingReplicas: Int

        public init(versions: Int, replicas: Int, missingReplicas: Int) {
            (self.versions, self.replicas, self.missingReplicas) = (versions, replicas, missingReplicas)
        }

        private enum CodingKeys: String, CodingKey {
            case versions
            case replicas = "copies"
            case missingReplicas = "lackingCopies"
        }
    }

    public struct Certificate: Sendable, Codable, Equatable {
        /// `tls` for the HTTP server's certificate, `cluster` for the membership certificate.
        public var name: String
        /// The expiry in seconds since 1970.
        public var expires: Int

        public init(name: String, expires: Int) { (self.name, self.expires) = (name, expires) }
    }

    public struct Upstream: Sendable, Codable, Equatable {
        public var name: String
        public var url: String
        /// Whether requests are being sent to the upstream.
        public var isHealthy: Bool
        /// One human-readable line: the last error, or when the upstream is probed next.
        public var detail: String
        /// True for a parent node, and otherwise nil.
        public var isParent: Bool?

        package var isGitServer: Bool { name == Self.name(ofGitServer: url) }

        private static func name(ofGitServer server: String) -> String { "git \(server)" }

        /// - Parameter failure: why the last request to the server has failed.
        package init(gitServer server: String, failure: String?) {
            self.init(
                name: Self.name(ofGitServer: server), url: server, isHealthy: failure == nil,
                detail: failure ?? "")
        }

        /// The URL as it was configured: `cluster` for a parent in the node's own cluster.
        package var configuredURL: String { url.hasPrefix("\(UpstreamOrigin.cluster)/") ? "cluster" : url }
        package var configuredName: String { configuredURL == url ? name : configuredURL }

        public init(
            name: String, url: String, isHealthy: Bool, detail: String = "", isParent: Bool? = nil
        ) {
            self.isParent = isParent
            self.name = name
            self.url = url
            self.isHealthy = isHealthy
            self.detail = detail
        }
    }

    /// The rate limit, state and cached content of one registry.
    public struct Registry: Sendable, Codable, Equatable {
        public var name: String
        /// Whether requests are currently sent to the registry.
        public var isAsked: Bool
        /// The manifest requests allowed per window and those remaining, as last reported. Nil if the
        /// registry reported none.
        public var rateLimit: Int?
        public var rateLimitRemaining: Int?
        /// The time until manifest requests resume after the registry rate-limited them.
        public var resumesInSeconds: Int?
        public var cached: CachedImageTotals
        /// Set if this node hosts the registry, whose images then have no upstream.
        public var hosting: HostingStatus?

        /// The pushes that are queued for the registry, or nil if there are none.
        public var pushes: Pushes?

        public struct Pushes: Sendable, Codable, Equatable {
            /// The number of queued manifests, including those that the registry refused.
            public var waiting = 0
            public var refused = 0
            public var oldestSeconds = 0
            /// A human-readable reason why the pushes are still queued.
            public var detail: String?
            /// The repository that `detail` is about, if a push is refused or stalled. It is not encoded.
            package var refusedRepository: Repository?

            private enum CodingKeys: String, CodingKey { case waiting, refused, oldestSeconds, detail }

            public init(detail: String? = nil) { self.detail = detail }
        }

        /// The quota and replication status of a registry that this node hosts.
        public struct HostingStatus: Sendable, Codable, Equatable {
            /// The quota in bytes.
            public var quota: Int64?
            /// The target number of replicas of each layer, or nil without replication. `missingReplicas`
            /// counts the layers that have fewer.
            public var replicas: Int?
            public var missingReplicas: Int?

            public init(quota: Int64? = nil, replicas: Int? = nil, missingReplicas: Int? = nil) {
                (self.quota, self.replicas, self.missingReplicas) = (quota, replicas, missingReplicas)
            }

            private enum CodingKeys: String, CodingKey {
                case quota
                case replicas = "copies"
                case missingReplicas = "lackingCopies"
            }
        }

        public init(
            name: String, isAsked: Bool, rateLimit: Int? = nil, rateLimitRemaining: Int? = nil,
            resumesInSeconds: Int? = nil, cached: CachedImageTotals = CachedImageTotals()
        ) {
            self.name = name
            self.isAsked = isAsked
            self.rateLimit = rateLimit
            self.rateLimitRemaining = rateLimitRemaining
            self.resumesInSeconds = resumesInSeconds
            self.cached = cached
        }

        private enum CodingKeys: String, CodingKey {
            case name, isAsked, rateLimit, rateLimitRemaining, resumesInSeconds
            case cached = "held"
            case hosting, pushes
        }
    }

    /// Another node of the cluster.
    public struct Peer: Sendable, Codable, Equatable {
        /// The peer's public key.
        public var node: String
        public var zone: String
        public var state: String
        public var address: String
        /// The last measured round-trip time.
        public var roundTripMilliseconds: Double?
        /// The number of objects that the peer reports having.
        public var objects: Int
        /// The content bytes received from and sent to the peer.
        public var receivedBytes: UInt64
        public var sentBytes: UInt64
        /// The number of times that the peer sent bad data. `lastBadData` describes the most recent time.
        public var badDataCount: UInt64
        public var lastBadData: String?
        public var software: String
        /// The peer's display name.
        public var name: String?

        public init(
            node: String, zone: String, state: String, address: String, roundTripMilliseconds: Double? = nil,
            objects: Int = 0, receivedBytes: UInt64 = 0, sentBytes: UInt64 = 0, badDataCount: UInt64 = 0,
            lastBadData: String? = nil, software: String = "", name: String? = nil
        ) {
            self.name = name
            self.node = node
            self.zone = zone
            self.state = state
            self.address = address
            self.roundTripMilliseconds = roundTripMilliseconds
            self.objects = objects
            self.receivedBytes = receivedBytes
            self.sentBytes = sentBytes
            self.badDataCount = badDataCount
            self.lastBadData = lastBadData
            self.software = software
        }

        private enum CodingKeys: String, CodingKey {
            case node, zone, state, address, roundTripMilliseconds, objects, receivedBytes
            case sentBytes
            case badDataCount = "lies"
            case lastBadData = "lastLie"
            case software, name
        }
    }

    public typealias InFlight = TransferStatus

    /// False if the store cannot be read. The figures in `store` are then 0.
    package var isStoreKnown: Bool { !(activeProblems ?? []).contains { $0.has(.storeUnreadable) } }

    /// The content bytes sent to peers, or nil if none were.
    package var bytesSentToPeers: Int64? {
        let sent = (peers ?? []).reduce(Int64(0)) { $0 &+ Int64(clamping: $1.sentBytes) }
        return sent > 0 ? sent : nil
    }

    public init(
        version: String, uptimeSeconds: Int, notReadyBecause: String? = nil, store: Store = Store(),
        upstreams: [Upstream] = [], registries: [Registry] = [], inFlight: [InFlight] = [],
        alarms: [String] = []
    ) {
        self.version = version
        self.uptimeSeconds = uptimeSeconds
        self.notReadyBecause = notReadyBecause
        self.store = store
        self.upstreams = upstreams
        self.registries = registries
        self.inFlight = inFlight
        self.alarms = alarms
    }
}

/// Provides the node's status. It is implemented by a type that can see all components.
public protocol StatusSource: Sendable {
    func status() async -> NodeStatus
    /// Returns the status with the figures that need the holdings of the whole site.
    func statusWithSite() async -> NodeStatus
    /// Returns a status that may omit slow parts on which readiness does not depend.
    func readiness() async -> NodeStatus
    /// Clears the alarms up to a time.
    /// - Parameter time: a timestamp in the format that each alarm starts with.
    func alarmsSeen(until time: String)
}

extension StatusSource {
    public func statusWithSite() async -> NodeStatus { await status() }
    public func readiness() async -> NodeStatus { await status() }
    public func alarmsSeen(until time: String) {}
}

/// The response of the status API.
public struct NodeStatusReport: Sendable, Codable, Equatable {
    public var node: NodeStatus
    public var traffic: Traffic

    package init(node: NodeStatus, metrics: Metrics) {
        self.node = node
        traffic = Traffic(metrics)
    }

    /// Decodes what `json` returns.
    /// - Parameter site: the type of that field's content, which is otherwise skipped.
    package init(json: some Sequence<UInt8>, site: (any SiteStatus.Type)?) throws {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        decoder.userInfo = SiteSection.userInfo(decoding: site)
        self = try decoder.decode(Self.self, from: Data(json))
    }

    /// Encodes the report as JSON with sorted keys, so that two reports are easy to compare.
    package func json() throws -> [UInt8] {
        let encoder = JSONEncoder(formatting: [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes])
        encoder.keyEncodingStrategy = .convertToSnakeCase
        return Array(try encoder.encode(self)) + [UInt8(ascii: "\n")]
    }
}

extension NodeStatus.Upstream {
    /// The human-readable state. An upstream that has not been contacted is not reported as up.
    public var words: String {
        guard isHealthy else { return detail.isEmpty ? "DOWN" : "DOWN, \(detail)" }
        return detail.isEmpty ? "up" : detail
    }
}

extension NodeStatus.Registry {
    /// The human-readable state.
    public var words: String {
        if let hosting {
            guard let replicas = hosting.replicas, hosting.missingReplicas != 0 else { return "hosted here" }
            guard let missing = hosting.missingReplicas else {
                return "hosted here, replicas not counted yet"
            }
            return "hosted here, layers with fewer than \(replicas) replicas: \(missing)"
        }
        var words = isAsked ? "contacted on demand" : "requests paused"
        if let pushes {
            words +=
                ", queued pushes: \(pushes.waiting)"
                + (pushes.refused > 0 ? " (\(pushes.refused) refused)" : "")
            words += pushes.detail.map { " (\($0))" } ?? ""
        }
        if let rateLimitRemaining {
            words += ", \(rateLimitRemaining)" + (rateLimit.map { " of \($0)" } ?? "") + " requests left"
        }
        if let resumesInSeconds { words += ", manifest requests resume in \(resumesInSeconds) s" }
        return words
    }
}
