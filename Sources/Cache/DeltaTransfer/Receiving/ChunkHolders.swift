import FetchPlanning
import PullThrough
import Support
import Synchronization
import Upstream

/// Carries the requests of one chunk exchange to the holders of its blob. Holders of a similar speed share them, and the
/// others take over when those fail.
final class ChunkHolders: Sendable {
    private struct Holder {
        var isStandby: Bool
        var calls = 0
        /// Set while the holder is passed over after a failure.
        var failure: (error: any Error, isFinal: Bool)?
        /// The bytes per second of its fastest large reply.
        var rate = 0.0
        var bytes: Int64 = 0
    }

    private struct Outpaced: Error {}

    /// A reply of this many bytes shows the rate of its holder.
    private static let measuredSize = 32 << 10

    private let channels: [any DeltaChannel]
    private let request: DeltaRequest
    private let context: DeltaContext
    private let holders: Mutex<[Holder]>
    /// The received starts of replies whose transfer was interrupted, by request.
    private let partial = Mutex<[[UInt8]: [UInt8]]>([:])

    /// - Parameter active: the number of channels, from the first, that share the requests.
    init(_ channels: [any DeltaChannel], active: Int, about request: DeltaRequest, _ context: DeltaContext) {
        (self.channels, self.request, self.context) = (channels, request, context)
        holders = Mutex(channels.indices.map { Holder(isStandby: $0 >= active) })
    }

    /// The bytes that have crossed the link to each holder.
    var senders: [SourceID: Int64] {
        let counts = holders.withLock { $0.map(\.bytes) }
        return Dictionary(zip(channels.map(\.id), counts).filter { $0.1 > 0 }, uniquingKeysWith: +)
    }

    /// Returns the reply of any holder, or nil if the request must be repeated.
    /// - Throws: `UpstreamFailure` if no holder answers, after which the call may be repeated, or the last refusal.
    func call(_ query: [UInt8]) async throws -> [UInt8]? {
        while true {
            let number = try next()
            defer { holders.withLock { $0[number].calls -= 1 } }
            let isResumed = partial.withLock { $0[query] != nil }
            do {
                switch try await reply(to: query, from: number) {
                case .ready(let bytes): return bytes
                case .pending(.refused(let reason)): throw reason
                case .pending: return nil
                }
            } catch is Outpaced {
                holders.withLock { $0[number].isStandby = true }
            } catch {
                try Task.checkCancellation()
                let kind = (error as? UpstreamFailure).map(SenderFailure.init) ?? .unsupported
                if kind != .unreachable {
                    partial.withLock { $0[query] = nil }
                    // The start may be that of another holder's reply, or from before a restart.
                    if isResumed { continue }
                }
                holders.withLock { $0[number].failure = (error, kind == .unsupported) }
            }
        }
    }

    /// Takes the least busy holder.
    private func next() throws -> Int {
        try holders.withLock { holders in
            let best = holders.indices.filter { holders[$0].failure == nil }.min {
                (holders[$0].isStandby ? 1 + $0 : 0, holders[$0].calls, $0)
                    < (holders[$1].isStandby ? 1 + $1 : 0, holders[$1].calls, $1)
            }
            if let best {
                holders[best].calls += 1
                return best
            }
            let failures = holders.compactMap(\.failure)
            for number in holders.indices where holders[number].failure?.isFinal == false {
                holders[number].failure = nil
            }
            throw (failures.first { !$0.isFinal } ?? failures.first)?.error ?? WholeLayerReason.failed
        }
    }

    private func reply(to query: [UInt8], from number: Int) async throws -> ChunkReply {
        let (channel, clock) = (channels[number], context.clock)
        var bytes = partial.withLock { $0.removeValue(forKey: query) } ?? []
        let (start, before) = (clock.now, bytes.count)
        var rate: Double { Double(bytes.count - before) / max(0.001, clock.seconds(since: start)) }
        do {
            var size = try ChunkReply.size(startingWith: bytes)
            while bytes.count < size ?? .max {
                let range = Int64(bytes.count)..<(size ?? ChunkReply.sizeLimit)
                holders.withLock { $0[number].bytes += Int64(query.count) }
                try await channel.send(.chunks(query, range), request) { part in
                    guard bytes.count + part.count <= range.upperBound else {
                        throw WireError.malformed("long reply")
                    }
                    bytes += part
                    context.link(to: channel.name).record(part.count)
                    holders.withLock { $0[number].bytes += Int64(part.count) }
                    if size != nil, clock.now - start > .seconds(1), isOutpaced(number, at: rate) {
                        throw Outpaced()
                    }
                }
                size = try ChunkReply.size(startingWith: bytes)
                guard bytes.count > range.lowerBound, size != nil else {
                    throw WholeLayerReason.sourceHasNoDeltas
                }
            }
        } catch {
            if bytes.count >= Self.measuredSize { partial.withLock { [bytes] in $0[query] = bytes } }
            throw error
        }
        if bytes.count - before >= Self.measuredSize {
            holders.withLock { [rate] in $0[number].rate = max($0[number].rate, rate) }
        }
        return try ChunkReply(parsing: bytes)
    }

    /// Whether an idle holder is much faster than the one that is sending.
    private func isOutpaced(_ number: Int, at rate: Double) -> Bool {
        holders.withLock { holders in
            let total = rate * Double(holders[number].calls)
            return holders.contains {
                $0.calls == 0 && !$0.isStandby && $0.failure == nil
                    && $0.rate > SourceRanking.advantage * total
            }
        }
    }
}
