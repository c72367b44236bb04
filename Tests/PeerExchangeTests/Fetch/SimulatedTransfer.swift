import FetchPlanning
import Gossip

/// Runs a `FetchPlan` against holders behind shaped links, in steps of a millisecond.
struct SimulatedTransfer {
    struct Holder {
        /// In Mbit/s.
        var rate: Double
        var milliseconds = 1
        var kind = SourceEstimate.Kind.neighbor
        /// The rate that the node believes, in Mbit/s.
        var known: Double?
        /// The bytes that an idle link passes at once.
        var burst = 32_000.0
        /// The time from which the holder sends nothing.
        var stopsAt = Int.max

        static func zone(_ rate: Double, _ milliseconds: Int, known: Double? = nil) -> Holder {
            Holder(rate: rate, milliseconds: milliseconds, kind: .otherZone, known: known)
        }
    }

    private(set) var seconds = 0.0
    /// The bytes and the requests that each holder was asked for.
    private(set) var bytes: [Int64]
    private(set) var requests: [Int]

    var total: Int64 { bytes.reduce(0, +) }

    func share(of holder: Int) -> Double { Double(bytes[holder]) / Double(total) }

    /// - Parameter downlink: the rate of the node's own link in Mbit/s, which all holders share.
    init(_ size: Int64, from holders: [Holder], downlink: Double = 1e6, savesBytes: Bool = false) {
        (bytes, requests) = (holders.map { _ in 0 }, holders.map { _ in 0 })
        let nodes = holders.indices.compactMap { NodeID(bytes: [UInt8](repeating: UInt8($0), count: 32)) }
        var plan = FetchPlan(size: size, ranking: SourceRanking(savesBytes: savesBytes))
        for (node, holder) in zip(nodes, holders) {
            plan.add(
                SourceEstimate(
                    .member(node), holder.kind, roundTrip: .milliseconds(holder.milliseconds),
                    rate: holder.known.map { $0 * 125_000 }))
        }
        plan.list(plan.pieceCount)
        var rng = GossipRandom(seed: [UInt8](repeating: 1, count: 32))
        var queues: [[(request: FetchPlan.Request, from: Int, left: Double)]] = holders.map { _ in [] }
        var tokens = holders.map(\.burst)
        var done = Set<Int>()
        var (time, reader) = (0, 0)
        while !plan.isDone, time < 300_000 {
            let now = GossipTime() + .milliseconds(time)
            var hasEvent = time % 20 == 0
            let sending = holders.indices.filter {
                time < holders[$0].stopsAt && queues[$0].first.map { $0.from <= time } ?? false
            }
            for (index, holder) in holders.enumerated() {
                // The first holder has answered the search, and the others are asked when the transfer starts.
                if time == (index == 0 ? 0 : holder.milliseconds) {
                    plan.note(nil, at: nodes[index])
                    hasEvent = true
                }
                tokens[index] = min(tokens[index], holder.burst) + holder.rate * 125
                var room = sending.contains(index) ? downlink * 125 / Double(sending.count) : 0
                while let first = queues[index].first, first.from <= time, min(room, tokens[index]) > 0 {
                    let count = min(first.left, room, tokens[index])
                    (room, tokens[index]) = (room - count, tokens[index] - count)
                    queues[index][0].left -= count
                    guard queues[index][0].left <= 0 else { break }
                    queues[index].removeFirst()
                    hasEvent = true
                    guard plan.arrived(first.request, now: now) == .piece else { continue }
                    plan.have(first.request.piece)
                    done.insert(first.request.piece)
                }
            }
            while done.contains(reader) { reader += 1 }
            for request in hasEvent ? plan.requests(reader: Int64(reader) << 20, now: now, rng: &rng) : [] {
                let index = nodes.firstIndex(of: request.node) ?? 0
                queues[index].append(
                    (request, time + holders[index].milliseconds, Double(request.range.count)))
                bytes[index] += Int64(request.range.count)
                requests[index] += 1
            }
            time += 1
        }
        seconds = Double(time) / 1000
    }
}
