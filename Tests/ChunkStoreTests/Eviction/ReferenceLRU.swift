/// Least recently used, by bytes.
struct ReferenceLRU: SimulatedCache {
    let capacity: Int64
    private var used: Int64 = 0
    private var time = 0
    private var lastUse: [Int: Int] = [:]
    // Uses in their order; one that a later use of the same object made void is skipped.
    private var order: [(object: Int, time: Int, size: Int64)] = []
    private var start = 0

    init(capacity: Int64) { self.capacity = capacity }

    mutating func access(_ object: Int, size: Int64) -> Bool {
        time += 1
        let hit = lastUse[object] != nil
        if !hit {
            while used + size > capacity, start < order.count {
                let oldest = order[start]
                start += 1
                if lastUse[oldest.object] == oldest.time {
                    lastUse[oldest.object] = nil
                    used -= oldest.size
                }
            }
            used += size
        }
        lastUse[object] = time
        order.append((object, time, size))
        return hit
    }
}
