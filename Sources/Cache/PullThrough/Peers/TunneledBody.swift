import NIOCore
import PeerExchange
import Synchronization
import Upstream

/// A body that is fetched from a parent in parts, with several parts in flight while one is read.
package final class TunneledBody: UpstreamBody {
    /// The size of the first part in bytes. Most responses fit into it.
    static let firstPart: Int64 = 64 << 10

    private struct Part {
        let count: Int64
        /// Whether earlier parts were in flight when this one was requested.
        let isPrefetch: Bool
        let reply: Task<(Result<TunneledResponse, UpstreamFailure>, isSoon: Bool), Never>
    }

    private struct State {
        /// The bytes that have arrived but have not been read.
        var ready: [UInt8]
        /// The offset of `ready`.
        var position: Int64
        var parts: [Part] = []
        /// The offset of the next part to request.
        var requestedEnd: Int64
        var reach = PrefetchWindow.Reach()
        var check: BodyParts
        /// Whether the last part was short, which ends a body of unknown length.
        var isOver: Bool
        var isCancelled = false

        var held: Int64 { parts.reduce(0) { $0 + $1.count } }
    }

    private let name: String
    private let start: Int64
    private let end: Int64?
    private let limit: Int64
    private let ahead: PrefetchWindow
    private let ask: @Sendable (Int64, Int64) async throws(UpstreamFailure) -> TunneledResponse
    private let state: Mutex<State>

    /// - Parameters:
    ///   - first: the response to the first request, for `firstPart` bytes or the whole requested range.
    ///   - ask: requests a part, given its offset and length.
    package init(
        _ first: TunneledResponse, from start: Int64, to end: Int64?, limit: Int64, of name: String,
        _ ahead: PrefetchWindow,
        _ ask: @escaping @Sendable (Int64, Int64) async throws(UpstreamFailure) -> TunneledResponse
    ) {
        (self.name, self.start, self.end, self.limit, self.ahead, self.ask) =
            (name, start, end, limit, ahead, ask)
        state = Mutex(
            State(
                ready: first.body, position: start, requestedEnd: start + Int64(first.body.count),
                check: BodyParts(first), isOver: first.body.count < Self.firstPart))
        lookAhead()
    }

    deinit { cancel() }

    /// Requests as many parts as the prefetch window allows.
    private func lookAhead() {
        state.withLock { state in
            while !state.isCancelled,
                end.map({ state.requestedEnd < $0 }) ?? (state.parts.isEmpty && !state.isOver),
                let part = ahead.part(
                    of: end.map { $0 - state.requestedEnd }, after: state.held, within: state.reach)
            {
                let reply = Task { [ahead, ask, requestedEnd = state.requestedEnd] in
                    let reply: Result<TunneledResponse, UpstreamFailure>
                    do throws(UpstreamFailure) {
                        reply = .success(try await ask(requestedEnd, part.count))
                    } catch {
                        reply = .failure(error)
                    }
                    let isAnswered = (try? reply.get())?.body.count == Int(part.count)
                    return (reply, isSoon: ahead.ended(part, isAnswered: isAnswered))
                }
                state.parts.append(Part(count: part.count, isPrefetch: !state.parts.isEmpty, reply: reply))
                state.requestedEnd += part.count
            }
        }
    }

    package func next() async throws(UpstreamFailure) -> ByteBuffer? {
        while true {
            let (ready, part) = state.withLock { state in
                let ready = state.ready.prefix(end.map { Int($0 - state.position) } ?? .max)
                state.position += Int64(ready.count)
                state.ready = []
                return (ready, state.parts.first)
            }
            if !ready.isEmpty { return ByteBuffer(bytes: ready) }
            guard let part else {
                if let end, state.withLock({ $0.position < end }) { throw cut }
                return nil
            }
            let (reply, isSoon) = await part.reply.value
            state.withLock { $0.reach.recordArrival(isSoon: isSoon) }
            try handleReply(try reply.get(), for: part)
            lookAhead()
        }
    }

    private func handleReply(_ reply: TunneledResponse, for part: Part) throws(UpstreamFailure) {
        let (isNext, position) = state.withLock { state in
            guard !state.isCancelled else { return (false, state.position) }
            let isNext = state.check.takes(reply) && (!reply.body.isEmpty || end == nil)
            if isNext {
                state.parts.removeFirst()
                ahead.read(part.count)
                state.ready = reply.body
                state.isOver = reply.body.count < Int(part.count)
            }
            // Concurrent requests may have been served out of order, before and after the parent had the
            // whole file. A short part also shifts the offsets of later parts. In both cases, request them
            // again.
            if !isNext && part.isPrefetch || isNext && state.isOver {
                drop(&state)
                state.requestedEnd = state.position + Int64(state.ready.count)
            }
            return (isNext || part.isPrefetch, state.position)
        }
        guard isNext else { throw cut }
        guard position + Int64(reply.body.count) <= limit else {
            throw .tooLong(upstream: name, limit: limit)
        }
    }

    private var cut: UpstreamFailure {
        .cutShort(
            upstream: name, received: state.withLock { $0.position } - start, expected: end.map { $0 - start }
        )
    }

    private func drop(_ state: inout State) {
        for part in state.parts { part.reply.cancel() }
        ahead.read(state.held)
        state.parts = []
    }

    package func cancel() {
        state.withLock { state in
            state.isCancelled = true
            drop(&state)
        }
    }
}
