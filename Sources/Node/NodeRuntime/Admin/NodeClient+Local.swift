import NodeConfig
import NodeEnvironment
import Support

/// The ways to reach the node on this machine (Sources/Security/access.md).
extension NodeClient {
    /// Creates a client for the node that wrote `file` in `folder`.
    package init(_ file: RunFile, in folder: DataDirectory) {
        let socket = ControlSocket(in: folder)
        // A node of release 0.5.0 has only its port, and so has one that could not create the socket.
        if !socket.isListening, folder.isInUse {
            self.init(base: file.control, token: file.token, check: ListenerCheck(folder))
        } else {
            self.init(base: socket.url, token: file.token, check: ListenerCheck(folder), socket: socket)
        }
    }

    /// Returns a client for the configured node, using its run file or else its listen address.
    package static func forNode(of configuration: NodeConfiguration) throws -> NodeClient {
        do {
            if let running = try configuration.nodeIfRunning() { return running }
            // On a full disk, a node can create its socket but not its run file.
            let folder = DataDirectory(configuration.node.dataDirectory)
            let socket = ControlSocket(in: folder)
            if socket.isListening {
                return NodeClient(base: socket.url, check: ListenerCheck(folder), socket: socket)
            }
        } catch {
            // Users who cannot read the node's files can still use its client address.
            guard error.status == .noPermission else { throw error }
        }
        return NodeClient(
            base: configuration.frontURL(hostName: "127.0.0.1"),
            check: ListenerCheck(DataDirectory(configuration.node.dataDirectory)))
    }
}

extension NodeConfiguration {
    /// Returns nil if the data directory has no run file.
    package func nodeIfRunning() throws(CommandFailure) -> NodeClient? {
        let folder = DataDirectory(node.dataDirectory)
        return try RunFile.read(from: folder.runFile).map { NodeClient($0, in: folder) }
    }

    /// - Throws: `CommandFailure.unavailable` if no node is running with the data directory.
    package func runningNode() throws -> NodeClient {
        guard let running = try nodeIfRunning() else {
            throw CommandFailure(
                .unavailable, "no node is running with this data directory; start one with: edgenode run")
        }
        return running
    }
}
