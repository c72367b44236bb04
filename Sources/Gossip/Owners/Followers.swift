/// The members that requested a lease while it was taken, in the order of their first request
/// (Sources/Cache/sources.md).
///
/// A follower is told only of earlier ones, so no two members wait for each other.
struct Followers: Sendable {
    /// The number of followers in a response, which also names the lease holder.
    static let named = GossipMessage.tagLimit - 1

    private var tags: [NodeTag] = []

    var count: Int { tags.count }

    mutating func add(_ tag: NodeTag) { if !tags.contains(tag) { tags.append(tag) } }

    mutating func remove(_ tag: NodeTag) { tags.removeAll { $0 == tag } }

    /// Returns the first followers, which are the closest to the lease holder.
    func first(where isReachable: (NodeTag) -> Bool) -> [NodeTag] {
        var chosen: [NodeTag] = []
        for tag in tags where chosen.count < Self.named && isReachable(tag) { chosen.append(tag) }
        return chosen
    }

    /// Returns the followers from which a member should fetch.
    ///
    /// The first two are at two thirds of its position. Each follower therefore serves about 1.5 others, and the hops
    /// from the lease holder grow with the logarithm of the position. The rest are a sample from half its position on.
    /// - Parameter seed: selects the sample.
    func sources(for requester: NodeTag, seed: UInt64, where isReachable: (NodeTag) -> Bool) -> [NodeTag] {
        let end = tags.firstIndex(of: requester) ?? tags.count
        let (start, regular) = (max(0, min(end - Self.named, end / 2)), max(0, min(end - 2, end * 2 / 3)))
        let split = min(end, regular + 2)
        var chosen = tags[regular..<split].filter(isReachable)
        var (window, random) = (Array(tags[start..<regular] + tags[split..<end]), seed)
        while chosen.count < Self.named, !window.isEmpty {
            random = mixed(random)
            let tag = window.remove(at: Int(random % UInt64(window.count)))
            if isReachable(tag) { chosen.append(tag) }
        }
        for tag in tags[..<start].reversed() where chosen.count < Self.named && isReachable(tag) {
            chosen.append(tag)
        }
        return chosen
    }
}
