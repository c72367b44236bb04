import AsyncHTTPClient
import FoundationEssentials
import Glibc
import NIOCore
import NodeConfig
import NodeEnvironment
import Support
import Synchronization

/// Limits a command's connections without TLS to listeners of the users that may run the node, because any user can
/// take a port while the node is down (Sources/Security/access.md).
package struct ListenerCheck: Sendable, Hashable {
    /// The error for a listener that was sent nothing.
    struct Refusal: Error {
        /// The listener's user, if it is known.
        let owner: uid_t?

        var reason: String {
            guard let owner else { return "the owner of the listener is unknown" }
            let name = getpwuid(owner).map { String(cString: $0.pointee.pw_name) } ?? "\(owner)"
            return "the listener belongs to the user \(name), who does not own the node's data directory"
        }

        var remedy: String {
            "nothing was sent to it. Find the listener with: sudo ss -lntxp. If it is the node, use an https:// URL, "
                + "or set \(ListenerCheck.variable)=1"
        }
    }

    private static let variable = "EDGENODE_TRUST_LOOPBACK"
    /// Whether the caller has turned the check off.
    static let isDisabled = ProcessInfo.processInfo.environment[variable] == "1"

    /// The check for a loopback URL, which does not name a data directory.
    static let ofDefaultNode = ListenerCheck(
        (try? ConfigurationFile.load(nil)).map { DataDirectory($0.parsed.configuration.node.dataDirectory) })

    /// The clients live as long as the command and are never shut down.
    private static let clients = Mutex<[ListenerCheck: HTTPClient]>([:])

    private var users: Set<uid_t> = [0, geteuid()]

    /// Trusts root, the caller, the package's user, and the owners of the data directory and of its key.
    package init(_ folder: DataDirectory?) {
        if let service = getpwnam("edgenode") { users.insert(service.pointee.pw_uid) }
        guard let folder else { return }
        var status = stat()
        if lstat(folder.key, &status) == 0 { users.insert(status.st_uid) }
        // If a parent directory hides the data directory from the caller, the owner of that parent controls both.
        var path = folder.path[...]
        while stat(String(path), &status) != 0 {
            guard errno == EACCES, let end = path.lastIndex(of: "/") else { return }
            path = path[..<end]
        }
        users.insert(status.st_uid)
    }

    /// Returns the HTTP client that checks each connection, and fails its request with `Refusal`.
    /// - Parameter configuration: the same in every call.
    package func client(_ configuration: HTTPClient.Configuration) -> HTTPClient {
        var checking = configuration
        checking.http1_1ConnectionDebugInitializer = { [users] channel in
            channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(OwnerGate(users), position: .first)
            }
        }
        return Self.clients.withLock { [checking] clients in
            if let client = clients[self] { return client }
            let client = HTTPClient(eventLoopGroupProvider: .singleton, configuration: checking)
            clients[self] = client
            return client
        }
    }
}

/// Lets no byte pass in either direction until the other end of the connection is known to belong to a trusted user.
private final class OwnerGate: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private enum State { case unchecked, checking, trusted }

    private let users: Set<uid_t>
    private var state = State.unchecked
    private var refusal: (any Error)?

    init(_ users: Set<uid_t>) { self.users = users }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if state == .trusted { context.fireChannelRead(data) }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard state != .trusted, let promise else { return context.write(data, promise: promise) }
        // A request with a body reports the error of its write, which would otherwise be the closed channel.
        context.write(data).assumeIsolated().whenComplete { result in
            promise.completeWith(result.mapError { self.refusal ?? $0 })
        }
    }

    /// The check starts with the first request, so that the request receives its error.
    func flush(context: ChannelHandlerContext) {
        if state == .trusted { return context.flush() }
        guard state == .unchecked else { return }
        state = .checking
        let channel = context.channel
        let lookup = context.eventLoop.makeFutureWithTask { try await ConnectionOwner.of(channel) }
        lookup.assumeIsolated().whenComplete { result in
            let owner = try? result.get()
            guard let owner, self.users.contains(owner) else {
                let refusal = ListenerCheck.Refusal(owner: owner)
                self.refusal = refusal
                context.fireErrorCaught(refusal)
                return context.close(promise: nil)
            }
            self.state = .trusted
            context.flush()
        }
    }
}
