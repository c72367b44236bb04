import Glibc
import Support
import Synchronization

/// Accepts the connections to the two sockets of `edgenode-proxy.socket`, and serves each on a thread of its own
/// (Sources/Node/client-nodes.md).
package final class ProxyServer: Sendable {
    /// The files that the proxy reads.
    package struct Files: Sendable {
        let settings: String
        let relayNodes: String
        let certificates: String

        /// - Parameter root: the directory that stands for `/`, or an empty string.
        package init(root: String) {
            settings = root + ProxySettings.path
            relayNodes = root + ProxySettings.relayNodesPath
            certificates = root + "/etc/docker/certs.d"
        }
    }

    /// The callers have separate limits, so that no local user can use up the connections of root or of another user.
    private enum Pool: Hashable {
        /// One user's connections to the mirror. The user is nil if the kernel does not name one.
        case mirror(uid_t?)
        /// Those of all users but root. One person can have many user IDs, as with rootless containers.
        case mirrorOfUsers
        case docker(DockerPort.Caller)

        var limit: Int {
            if case .mirror(let user) = self, user != 0 { 256 } else { 512 }
        }
    }

    /// The descriptors are in the order of the socket unit's `ListenStream` lines (sd_listen_fds(3)).
    private static let mirrorListener: Int32 = 3
    private static let dockerListener: Int32 = 4
    /// systemd starts the process again for the next connection, with the program that is installed then.
    private static let idleTimeout = Duration.seconds(60)

    private let files: Files
    private let mirror: MirrorPort
    private let docker: DockerPort
    private let connections = Mutex<[Pool: Int]>([:])

    package init(files: Files, secrets: ProxySecrets, log: @escaping @Sendable (String) -> Void) {
        let node = LocalNode(log: log)
        self.files = files
        mirror = MirrorPort(node: node, settingsPath: files.settings, relayNodesPath: files.relayNodes)
        docker = DockerPort(node: node, secrets: secrets, certificatesDirectory: files.certificates)
    }

    /// Blocks until there has been no connection for a minute.
    package func run() {
        let listeners = [Self.mirrorListener, Self.dockerListener]
        for listener in listeners { _ = fcntl(listener, F_SETFL, fcntl(listener, F_GETFL) | O_NONBLOCK) }
        while true {
            var events = listeners.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
            let hasEvents = StreamSocket.wait(for: &events, until: .now + Self.idleTimeout)
            if !hasEvents, connections.withLock({ $0.isEmpty }) { return }
            for event in events where event.revents != 0 { accept(from: event.fd) }
        }
    }

    private func accept(from listener: Int32) {
        let accepted: StreamSocket?
        do { accepted = try StreamSocket.accept(from: listener) } catch {
            // The connection waits until descriptors or memory are free.
            usleep(100_000)
            return
        }
        guard let client = accepted else { return }
        let settings = ProxySettings.read(from: files.settings)
        if listener == Self.mirrorListener {
            let user = client.peerOwner
            let pools: [Pool] = user == 0 ? [.mirror(user)] : [.mirror(user), .mirrorOfUsers]
            start(in: pools) { [mirror] in mirror.serve(client, of: user, settings) }
        } else if let caller = Self.caller(client, settings) {
            start(in: [.docker(caller)]) { [docker] in docker.serve(client, for: caller, settings) }
        } else {
            client.finish(with: DockerPort.refusal("403 This proxy serves only dockerd"), until: .now)
        }
    }

    private static func caller(_ client: StreamSocket, _ settings: ProxySettings?) -> DockerPort.Caller? {
        guard let owner = client.peerOwner else { return nil }
        if owner == 0 { return .root }
        return owner == settings?.nodeUser ? .node : nil
    }

    /// Runs `work` on a new thread. If a pool is full, `work` is released, which closes its connection.
    private func start(in pools: [Pool], _ work: @escaping @Sendable () -> Void) {
        @Sendable func release() {
            connections.withLock { counts in
                for pool in pools { counts[pool] = counts[pool].flatMap { $0 > 1 ? $0 - 1 : nil } }
            }
        }

        let hasRoom = connections.withLock { counts in
            for pool in pools { counts[pool, default: 0] += 1 }
            return pools.allSatisfy { counts[$0, default: 0] <= $0.limit }
        }
        guard hasRoom else { return release() }
        let thread = try? Thread(name: "proxy") {
            HostsSignals.waitForConfirmation()
            work()
            release()
        }
        guard let thread else { return release() }
        thread.detach()
    }
}
