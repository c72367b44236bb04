import NIOCore
import NIOPosix
import Synchronization

/// The timeouts for client connections.
public struct HTTPServerTimeouts: Sendable {
    /// From a request's first byte to the end of its head.
    public var head: Duration = .seconds(20)
    /// How far a request's body may fall behind `Deadlines.slowestRate`, and how long an admitted upload may be silent.
    public var body: Duration = .seconds(60)
    /// Between two requests, and before the first.
    public var idle: Duration = .seconds(75)
    /// While the client reads none of the pending output.
    public var writeStall: Duration = .seconds(60)
    /// For the client to close its side after a refusal.
    public var linger: Duration = .seconds(2)
    /// For a response's next bytes, once the client has closed its sending side. Only a write could show whether
    /// such a client is still there.
    public var halfClosed: Duration = .seconds(5)

    public init() {}

    /// The interval at which deadlines are checked: a quarter of the shortest timeout, clamped to between 10
    /// ms and 500 ms.
    var resolution: Duration {
        let shortest = min(head, body, idle, writeStall, linger, halfClosed)
        return max(.milliseconds(10), min(.milliseconds(500), shortest / 4))
    }
}

/// Thread-safe access to the current responder, for occasional use. Event loops keep their own reference.
final class CurrentResponder: Sendable {
    private let responder: Mutex<any Responder>
    private let replaced = Atomic(0)

    init(_ responder: any Responder) { self.responder = Mutex(responder) }

    var value: any Responder { responder.withLock { $0 } }
    /// A number that changes with each responder. If read before `value`, it belongs to that responder or an
    /// earlier one.
    var version: Int { replaced.load(ordering: .acquiring) }

    func replace(_ next: any Responder) {
        responder.withLock { $0 = next }
        replaced.add(1, ordering: .releasing)
    }
}

/// The state shared by all connections of a server.
package final class HTTPServerContext: Sendable {
    let responder: CurrentResponder
    let limits: HTTPServerLimits
    let metrics: HTTPServerMetrics
    let counter: ConnectionCounter
    let budget: InputBudget
    let accessLog: (@Sendable (AccessRecord) -> Void)?
    /// The threads that read file data that is not in the page cache.
    let disk: NIOThreadPool
    /// The boundary of multipart responses. It is random, so content can contain it only by guessing 128
    /// bits.
    let boundary: String
    let timeout: ClientTimeouts
    let parserLimits: RequestParser.Limits
    let offersTLS = Atomic(false)
    let refusesPlain = Atomic(false)
    let plainClients = PlainClients()
    let tunnels = Mutex<(any TunnelService)?>(nil)
    let reservedIdentities = Mutex<[ReservedIdentity]>([])
    let rejections = CertificateRejections()

    package init(
        responder: any Responder, limits: HTTPServerLimits, timeouts: HTTPServerTimeouts,
        metrics: HTTPServerMetrics,
        accessLog: (@Sendable (AccessRecord) -> Void)?, disk: NIOThreadPool
    ) {
        let current = CurrentResponder(responder)
        self.responder = current
        self.limits = limits
        self.metrics = metrics
        counter = ConnectionCounter(limits: limits)
        budget = InputBudget(total: limits.inputBudget)
        self.accessLog = accessLog
        self.disk = disk
        timeout = ClientTimeouts(timeouts)
        var parserLimits = limits.parser
        parserLimits.isUpload = { current.value.takesUpload($0, $1) }
        self.parserLimits = parserLimits
        let random = (UInt64.random(in: .min ... .max), UInt64.random(in: .min ... .max))
        boundary = String(random.0, radix: 36) + String(random.1, radix: 36)
    }
}
