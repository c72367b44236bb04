/// The S3-FIFO eviction policy (Yang et al., "FIFO queues are all you need for cache eviction", SOSP 2023,
/// algorithm 1), weighted by bytes. A small queue holds a tenth of the bytes and filters out objects that are
/// read only once, a main queue reinserts objects that were read, and a ghost queue sends objects that return
/// soon straight to main. LRU and SIEVE get no hits from a loop that is larger than the cache, such as a
/// nightly build.
///
/// An object that cannot be evicted now is set aside, so that it is checked only once and does not count
/// toward the queue sizes; `reconsider` moves it to main.
package struct S3FIFO: Sendable {
    package static let smallShare = 0.1
    package static let maximumFrequency: UInt8 = 3
    /// The ghost queue's size as a fraction of the stored bytes: the same as main's, as in the paper. A
    /// larger one helps with loops of up to (1 + share) times the cache size, but loses on Zipf traces (three
    /// points at 4).
    package static let ghostShare = 0.9

    private var slab = EvictionSlab()
    private var queues = EvictionSlab.Queue.allCases.map { _ in FIFOList() }
    private var ghost = GhostQueue()
    private var locations: [Int64: Int32] = [:]

    package init() {}

    package var count: Int { locations.count }
    /// The total size of all objects.
    package var bytes: Int64 { queues.reduce(0) { $0 + $1.bytes } }
    package var keys: some Sequence<Int64> { locations.keys }

    private subscript(queue: EvictionSlab.Queue) -> FIFOList { queues[Int(queue.rawValue)] }

    package func contains(_ key: Int64) -> Bool { locations[key] != nil }

    /// Records a read. This takes a few nanoseconds and moves no entry.
    package mutating func hit(_ key: Int64) {
        guard let index = locations[key] else { return }
        slab[index].frequency = min(slab[index].frequency + 1, Self.maximumFrequency)
    }

    /// Treats an object as if it had been read at least `frequency` times.
    mutating func raise(_ key: Int64, to frequency: UInt8) {
        guard let index = locations[key] else { return }
        slab[index].frequency = max(slab[index].frequency, frequency)
    }

    /// Adds an object. After a restart, insert existing objects from least to most recently used.
    ///
    /// - Parameters:
    ///   - key: identifies the object; an object with the same key is replaced.
    ///   - fingerprint: identifies the object if it is stored again after eviction.
    ///   - hits: the number of reads before insertion.
    package mutating func insert(_ key: Int64, fingerprint: UInt64, size: Int64, hits: Int64 = 0) {
        let frequency = UInt8(clamping: min(hits, Int64(Self.maximumFrequency)))
        let entry = EvictionSlab.Entry(key: key, fingerprint: fingerprint, size: size, frequency: frequency)
        remove(key)
        let index = slab.allocate(entry)
        locations[key] = index
        push(index, to: ghost.remove(fingerprint) || hits > 1 ? .main : .small)
    }

    /// Removes an object that was deleted for a reason other than eviction.
    package mutating func remove(_ key: Int64) {
        guard let index = locations.removeValue(forKey: key) else { return }
        queues[Int(slab[index].queue.rawValue)].unlink(index, in: &slab)
        slab.release(index)
    }

    /// Makes the objects that were set aside candidates again, since their pins and readers may be gone.
    package mutating func reconsider() {
        while self[.kept].count > 0 { move(self[.kept].oldest, to: .main) }
    }

    /// Chooses and removes the next victim, keeping only its ghost entry.
    ///
    /// - Returns: the victim's key, or nil if nothing is evictable now.
    package mutating func evict(_ isEvictable: (Int64) -> Bool) -> Int64? {
        // Terminates because each iteration sets an object aside, moves it out of small, or decrements its
        // frequency.
        while case (let small, let main) = (self[.small], self[.main]), small.count + main.count > 0 {
            let fromSmall = main.count == 0 || (small.count > 0 && Self.isFull(small.bytes, main.bytes))
            let index = fromSmall ? small.oldest : main.oldest
            let key = slab[index].key
            if !isEvictable(key) {
                move(index, to: .kept)
            } else if !reinsertIfRead(index) {
                evict(key: key)
                return key
            }
        }
        return nil
    }

    /// Returns the next victims among the candidates, in order, until they have `bytes` or number `limit`.
    /// They stay in place until `evict(key:)`. All other objects keep their places and their reads.
    package mutating func nominate(
        bytes: Int64, limit: Int, among isCandidate: (Int64) -> Bool
    ) -> [Int64] {
        // The part of each queue that has not been examined.
        var small = (next: self[.small].oldest, bytes: self[.small].bytes)
        var main = (next: self[.main].oldest, bytes: self[.main].bytes)
        var (victims, left) = ([Int64](), bytes)
        while left > 0, victims.count < limit, small.next >= 0 || main.next >= 0 {
            let fromSmall = main.next < 0 || (small.next >= 0 && Self.isFull(small.bytes, main.bytes))
            let index = fromSmall ? small.next : main.next
            let entry = slab[index]
            if fromSmall {
                small = (entry.newer, small.bytes - entry.size)
            } else {
                main = (entry.newer, main.bytes - entry.size)
            }
            guard isCandidate(entry.key) else { continue }
            if reinsertIfRead(index) {
                main = (main.next < 0 ? index : main.next, main.bytes + entry.size)
            } else {
                victims.append(entry.key)
                left -= entry.size
            }
        }
        return victims
    }

    /// Removes a victim, keeping only its ghost entry.
    package mutating func evict(key: Int64) {
        guard let index = locations[key] else { return }
        let entry = slab[index]
        remove(key)
        // As in the paper, only objects evicted from small get a ghost entry.
        if entry.queue == .small { ghost.insert(entry.fingerprint, size: entry.size, limit: ghostLimit) }
    }

    /// Whether the small queue has reached its share of the bytes.
    private static func isFull(_ small: Int64, _ main: Int64) -> Bool {
        Double(small) >= smallShare * Double(small + main)
    }

    /// Moves an object to the newest end of main if its reads save it from eviction.
    private mutating func reinsertIfRead(_ index: Int32) -> Bool {
        let (frequency, isInSmall) = (slab[index].frequency, slab[index].queue == .small)
        guard frequency > (isInSmall ? 1 : 0) else { return false }
        slab[index].frequency = isInSmall ? 0 : frequency - 1
        move(index, to: .main)
        return true
    }

    private var ghostLimit: Int64 { Int64(Double(bytes) * Self.ghostShare) }

    private mutating func push(_ index: Int32, to queue: EvictionSlab.Queue) {
        slab[index].queue = queue
        queues[Int(queue.rawValue)].push(index, in: &slab)
    }

    private mutating func move(_ index: Int32, to queue: EvictionSlab.Queue) {
        queues[Int(slab[index].queue.rawValue)].unlink(index, in: &slab)
        push(index, to: queue)
    }
}
