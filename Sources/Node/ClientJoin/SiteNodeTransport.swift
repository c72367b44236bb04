import NIOCore
import Support
import Synchronization
import Upstream

/// The transport of a client node. It sends the requests for `UpstreamOrigin.site` to a node of the site, and repeats them
/// at another node if that one fails or falls silent.
package final class SiteNodeTransport: UpstreamTransport {
    /// How long a request waits before the node is checked, and the interval of further checks.
    private static let firstCheck = Duration.milliseconds(250)
    private static let checkInterval = Duration.seconds(1)
    private static let attemptLimit = 3

    private let http: any UpstreamTransport
    private let nodes: SiteNodes

    /// - Parameter http: the transport for all other upstreams.
    package init(_ http: any UpstreamTransport, nodes: SiteNodes) {
        self.http = http
        self.nodes = nodes
    }

    package func isReceiving(from origin: UpstreamOrigin) -> Bool { http.isReceiving(from: origin) }

    package func get(_ request: UpstreamRequest) async throws(UpstreamFailure) -> UpstreamResponse {
        guard request.url.origin == .site else { return try await http.get(request) }
        var connection = try await nodes.connection()
        var attempts = 0
        while true {
            attempts += 1
            let failure: UpstreamFailure
            switch await send(request, over: connection) {
            case .success(let response)?:
                let body = SiteNodeBody(response, to: request, from: connection, nodes: nodes)
                return UpstreamResponse(metadata: response.metadata, body: body)
            case .failure(let error)?:
                guard Self.mayBeOfNode(error) else { throw error }
                await nodes.search()
                failure = error
            case nil:
                failure = .unreachable(
                    upstream: SiteNodeConnection.name, reason: "\(connection.address): no answer")
            }
            let next = try await nodes.connection()
            let isSame = next.address == connection.address && next.credentials == connection.credentials
            let isFinal = isSame && (attempts > 1 || !failure.isNobodyThere)
            guard !isFinal, attempts < Self.attemptLimit, request.canBeSentAgain else { throw failure }
            connection = next
        }
    }

    /// Whether another node might not fail like this. A removed client node gets 401, and a removed member answers 503.
    private static func mayBeOfNode(_ failure: UpstreamFailure) -> Bool {
        switch failure {
        case .unreachable, .timeout, .cutShort: true
        case .refused(let refusal): [401, 503].contains(refusal.status) && !refusal.reportsOutage
        case .backingOff, .tooLong, .unusable, .unable, .cancelled: false
        }
    }

    /// Returns nil if the node has fallen silent. A node that is only waiting for its upstream passes the checks.
    private func send(_ request: UpstreamRequest, over connection: SiteNodeConnection) async -> Result<
        UpstreamResponse, UpstreamFailure
    >? {
        let result = OneShot<Result<UpstreamResponse, UpstreamFailure>?>()
        let sending = Task {
            do throws(UpstreamFailure) { result.fulfil(.success(try await connection.get(request))) } catch {
                result.fulfil(.failure(error))
            }
        }
        let checking = Task {
            // A long poll is silent by design, and has its own timeout.
            guard request.longPoll == nil else { return }
            await PeriodicTask.run(after: Self.firstCheck) {
                if await nodes.isAlive(connection, silentFor: Self.firstCheck) { return Self.checkInterval }
                result.fulfil(nil)
                return nil
            }
        }
        defer {
            sending.cancel()
            checking.cancel()
        }
        do { return try await result.value() } catch { return .failure(.cancelled) }
    }
}

/// A response body from a node of the site. It breaks off soon after that node has fallen silent, so that the download
/// resumes at another one.
private final class SiteNodeBody: UpstreamBody {
    private struct Progress {
        var received: Int64 = 0
        var waitingSince: ContinuousClock.Instant?
        var isLost = false
    }

    private static let checkInterval = Duration.milliseconds(500)

    private let body: any UpstreamBody
    private let length: Int64?
    private let connection: SiteNodeConnection
    private let nodes: SiteNodes
    private let progress = Mutex(Progress())
    private let checking = Mutex<Task<Void, Never>?>(nil)

    init(
        _ response: UpstreamResponse, to request: UpstreamRequest, from connection: SiteNodeConnection,
        nodes: SiteNodes
    ) {
        body = response.body
        length = response.metadata.length
        self.connection = connection
        self.nodes = nodes
        guard request.longPoll == nil, request.method != .head else { return }
        let task = Task { [weak self] in
            await PeriodicTask.run(after: Self.checkInterval) {
                await self?.check() == true ? Self.checkInterval : nil
            }
        }
        checking.withLock { $0 = task }
    }

    deinit { checking.withLock { $0 }?.cancel() }

    /// Returns whether to check again.
    private func check() async -> Bool {
        guard let since = progress.withLock({ $0.waitingSince }), .now - since >= Self.checkInterval / 2
        else {
            return true
        }
        if await nodes.isAlive(connection, silentFor: Self.checkInterval) { return true }
        let isLost = progress.withLock { progress in
            progress.isLost = progress.waitingSince == since
            return progress.isLost
        }
        if isLost { body.cancel() }
        return !isLost
    }

    func next() async throws(UpstreamFailure) -> ByteBuffer? {
        progress.withLock { $0.waitingSince = .now }
        let result: Result<ByteBuffer?, UpstreamFailure>
        do { result = .success(try await body.next()) } catch { result = .failure(error) }
        let current = progress.withLock { progress in
            progress.waitingSince = nil
            if case .success(let part?) = result { progress.received += Int64(part.readableBytes) }
            return progress
        }
        switch result {
        case .success(let part?):
            connection.noteActivity()
            return part
        case _ where current.isLost:
            throw .cutShort(upstream: SiteNodeConnection.name, received: current.received, expected: length)
        case .success(nil): return nil
        case .failure(let failure):
            if failure != .cancelled { nodes.startSearch() }
            throw failure
        }
    }

    func cancel() {
        checking.withLock { $0 }?.cancel()
        body.cancel()
    }
}

extension UpstreamRequest {
    /// False for a body that is streamed.
    fileprivate var canBeSentAgain: Bool {
        guard case .change(let change) = method, case .parts = change.body else { return true }
        return false
    }
}
