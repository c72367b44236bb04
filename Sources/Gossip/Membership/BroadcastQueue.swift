/// A queue of updates for all members. Each item is sent a fixed number of times, the least sent first (SWIM,
/// section 4.1).
struct BroadcastQueue: Sendable {
    /// The kinds of update, in order of priority: membership before inventories.
    enum Topic: Int, Hashable, CaseIterable, Sendable {
        case accusation = 0
        case certifiedRecord = 1
        case head = 2

        /// The maximum number of items; a new item evicts the most sent one. Member records are large, and a
        /// node that misses one gets it in its next membership sync.
        fileprivate var limit: Int { self == .certifiedRecord ? 128 : 2048 }
    }

    /// Identifies an item. A newer item with the same topic and member replaces the older one.
    struct Key: Hashable, Sendable {
        let topic: Topic
        let about: NodeTag
        /// Keeps the accusations of different accusers distinct.
        var by = NodeTag(rawValue: 0)
    }

    private struct Item: Sendable {
        let key: Key
        let bytes: [UInt8]
    }

    /// The items of one topic, grouped by their remaining transmissions, in FIFO order within each group.
    private struct Lane: Sendable {
        var levels: [[Item]] = []
        var count = 0

        mutating func put(_ item: Item, times: Int) {
            while levels.count <= times { levels.append([]) }
            levels[times].append(item)
            count += 1
        }

        mutating func remove(_ key: Key, times: Int) {
            levels[times].removeAll { $0.key == key }
            count -= 1
        }

        /// Removes and returns the items that fit in `space`, the least sent first.
        mutating func dequeue(space: Int) -> [(item: Item, times: Int)] {
            var (taken, left, missed): ([(item: Item, times: Int)], Int, Int) = ([], space, 0)
            for times in levels.indices.reversed() where !levels[times].isEmpty {
                var (seen, kept): (Int, [Item]) = (0, [])
                for item in levels[times] {
                    guard missed < BroadcastQueue.missLimit, left >= BroadcastQueue.leastByteCount else {
                        break
                    }
                    seen += 1
                    if item.bytes.count <= left {
                        left -= item.bytes.count
                        taken.append((item, times))
                    } else {
                        kept.append(item)
                        missed += 1
                    }
                }
                guard seen > 0 else { break }
                levels[times].replaceSubrange(0..<seen, with: kept)
            }
            count -= taken.count
            return taken
        }
    }

    /// The minimum size of an item.
    private static let leastByteCount = 14
    /// The number of oversized items to skip before giving up the search for one that fits.
    private static let missLimit = 8

    /// Indexed by topic.
    private var lanes = Topic.allCases.map { _ in Lane() }
    /// The remaining transmissions of each item. Used only for lookups, never iterated.
    private var left: [Key: Int] = [:]

    var isEmpty: Bool { left.isEmpty }

    mutating func add(_ message: GossipMessage, _ key: Key, times: Int) {
        remove(key)
        let topic = key.topic
        if lanes[topic.rawValue].count >= topic.limit,
            let most = lanes[topic.rawValue].levels.lazy.compactMap(\.first).first
        {
            remove(most.key)
        }
        put(Item(key: key, bytes: message.encoded), times: max(1, times))
    }

    private mutating func put(_ item: Item, times: Int) {
        lanes[item.key.topic.rawValue].put(item, times: times)
        left[item.key] = times
    }

    private mutating func remove(_ key: Key) {
        guard let times = left.removeValue(forKey: key) else { return }
        lanes[key.topic.rawValue].remove(key, times: times)
    }

    /// Drops the items of a topic about a member.
    mutating func drop(_ topic: Topic, about tag: NodeTag) {
        guard lanes[topic.rawValue].count > 0 else { return }
        for items in lanes[topic.rawValue].levels {
            for item in items where item.key.about == tag { remove(item.key) }
        }
    }

    /// Returns up to `space` bytes of messages and removes the items sent for the last time. Accusations
    /// leave room for member records, which may refute them.
    mutating func dequeue(space: Int) -> [UInt8] {
        guard !left.isEmpty else { return [] }
        var bytes: [UInt8] = []
        for topic in Topic.allCases {
            let isShared = topic == .accusation && lanes[Topic.certifiedRecord.rawValue].count > 0
            for (item, times) in lanes[topic.rawValue].dequeue(
                space: isShared ? space / 2 : space - bytes.count)
            {
                bytes += item.bytes
                if times > 1 { put(item, times: times - 1) } else { left[item.key] = nil }
            }
        }
        return bytes
    }
}
