import FleetModel
import Gossip
import Support

/// The diagnostic requests that wait for the nodes that report to this one: those of the operators at any node of this
/// head office, and those that this node passes on.
struct DiagnosticQueue: Sendable {
    /// How far a request has come. Of those at several head office nodes, the greatest counts.
    enum Stage: UInt8, Sendable {
        case waiting
        /// Each node that has received the request has failed to get the answer.
        case dropped
        case taken
        case answered
    }

    struct Progress: Sendable, Equatable {
        var stage = Stage.waiting
        /// The signed answer, in the last stage.
        var answer: [UInt8] = []
    }

    private struct Entry {
        let request: DiagnosticRequest
        let expiry: ContinuousClock.Instant
        /// The keys of the nodes that are working on the request.
        var holders: Set<String> = []
        var progress = Progress()
    }

    /// Bounds the memory of the answers.
    static let limit = 256
    static let limitPerNode = 4
    /// Removes the requests of another head office node that has stopped.
    private static let lifetime = Duration.seconds(240)

    private var entries: [String: Entry] = [:]

    /// - Returns: false if there is no room.
    mutating func add(_ request: DiagnosticRequest, now: ContinuousClock.Instant) -> Bool {
        entries = entries.filter { $1.expiry > now }
        guard entries[request.id] == nil else { return true }
        guard entries.count < Self.limit,
            entries.values.count(where: { $0.request.node == request.node }) < Self.limitPerNode
        else { return false }
        entries[request.id] = Entry(request: request, expiry: now + Self.lifetime)
        return true
    }

    mutating func remove(_ id: String) { entries[id] = nil }

    func progress(of id: String) -> Progress? { entries[id]?.progress }

    /// Returns a request if it is for a node of this site.
    func request(_ id: String, ofSite site: String) -> DiagnosticRequest? {
        entries[id].flatMap { $0.request.query.site == site ? $0.request : nil }
    }

    /// Returns a request if it is for this node.
    func request(_ id: String, ofNode node: NodeID) -> DiagnosticRequest? {
        entries[id].flatMap { $0.request.node == node ? $0.request : nil }
    }

    /// Hands the unanswered requests of a site to one of its nodes, which passes on those for its neighbors.
    mutating func take(ofSite site: String, by key: String, now: ContinuousClock.Instant) -> [[UInt8]] {
        take(by: key, now: now) { $0.query.site == site }
    }

    /// Hands its own unanswered requests to a node that speaks only for itself.
    mutating func take(ofNode node: NodeID, now: ContinuousClock.Instant) -> [[UInt8]] {
        take(by: "\(node)", now: now) { $0.node == node }
    }

    private mutating func take(
        by key: String, now: ContinuousClock.Instant, where isIncluded: (DiagnosticRequest) -> Bool
    ) -> [[UInt8]] {
        let open = entries.values.filter {
            isIncluded($0.request) && $0.progress.stage != .answered && $0.expiry > now
        }
        let ordered = open.sorted {
            ($0.progress.stage.rawValue, $0.expiry) < ($1.progress.stage.rawValue, $1.expiry)
        }
        let requests = ordered.prefix(DiagnosticRequest.countLimit).map(\.request)
        for request in requests {
            entries[request.id]?.holders.insert(key)
            entries[request.id]?.progress.stage = .taken
        }
        return requests.map(\.bytes)
    }

    /// Records a node's upload. An empty one means that this node has given up.
    /// - Returns: false if the answer is not that of the request's node.
    mutating func record(_ upload: [UInt8], for id: String, from key: String) -> Bool {
        guard var entry = entries[id], entry.progress.stage != .answered else { return true }
        if upload.isEmpty {
            if entry.holders.remove(key) != nil, entry.holders.isEmpty { entry.progress.stage = .dropped }
        } else {
            guard DiagnosticAnswer.isAuthentic(upload, for: entry.request) else { return false }
            entry.progress = Progress(stage: .answered, answer: upload)
        }
        entries[id] = entry
        return true
    }
}
