import Bandwidth
import NIOCore
import Support
import Upstream

/// Reads the entries of a pack from a parent, and asks again for the rest after an interruption.
struct PackDownload: Sendable {
    /// After this many responses in a row without a finished item, the caller requests the objects one by one.
    private static let attemptLimit = 3
    /// More than two heartbeats.
    private static let silenceLimit = Duration.seconds(60)

    let parent: Upstream
    let pool: UpstreamPool

    /// - Throws: if the parent sends no packs or cannot be reached. The entries so far stay valid.
    func run(_ request: PackRequest, priority: Flow.Priority, _ receive: (PackFrame) async throws -> Void)
        async throws
    {
        var request = request
        var attempts = 0
        let flow = Flow(priority)
        while true {
            var finished: Set<Int> = []
            var failure: any Error = unusable("its entries do not become ready")
            do {
                let isComplete = try await read(request, flow) { frame in
                    try await receive(frame)
                    if case .finished(let position) = frame { finished.insert(position) }
                }
                if isComplete { return }
                var waiting = request
                waiting.remove(finished)
                waiting.onlyWaits = true
                _ = try await read(waiting, flow) { _ in }
            } catch let error as UpstreamFailure {
                switch error {
                case .cutShort, .timeout(_, .waiting, _), .timeout(_, .receiving, _), .unreachable:
                    failure = error
                default: throw error
                }
            }
            try Task.checkCancellation()
            let before = request
            request.remove(finished)
            attempts = request == before ? attempts + 1 : 0
            guard attempts < Self.attemptLimit else { throw failure }
        }
    }

    /// - Returns: false if some entries are not ready.
    private func read(_ pack: PackRequest, _ flow: Flow, _ receive: (PackFrame) async throws -> Void)
        async throws
        -> Bool
    {
        var request = UpstreamRequest(parent.base.appending(PackRequest.path), limit: 1 << 30)
        request.method = .change(
            UpstreamWriteRequest(.post, contentType: PackFrame.contentType, body: .bytes(pack.encoded)))
        // After an outage, a revision can arrive while the parent's circuit breaker is still open.
        request.restDeadline = pool.restDeadline
        if pack.onlyWaits {
            request.longPoll = Self.silenceLimit
            request.timeout = Self.silenceLimit
        }
        let response = try await Flow.$isPrefetch.withValue(true) {
            try await Flow.$current.withValue(flow) { try await pool.get(request, from: parent) }
        }
        defer { response.body.cancel() }
        guard response.metadata.contentType == PackFrame.contentType else {
            throw unusable("it is not a pack")
        }
        var parser = PackParser()
        var last: PackFrame?
        var received: Int64 = 0
        // Only a body that is read to its end leaves the connection open for the next request.
        while let part = try await response.body.next() {
            received += Int64(part.readableBytes)
            parser.append(part.readableBytesView)
            while let frame = try parser.next() {
                last = frame
                try await receive(frame)
            }
        }
        guard last == .end || last == .pending else {
            throw UpstreamFailure.cutShort(upstream: parent.name, received: received, expected: nil)
        }
        return last == .end
    }

    private func unusable(_ reason: String) -> UpstreamFailure {
        .unusable(upstream: parent.name, reason: reason)
    }
}
