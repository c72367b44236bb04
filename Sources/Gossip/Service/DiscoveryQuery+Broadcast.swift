import NIOPosix
import Support

extension DiscoveryQuery {
    private static let answerLimit = 16
    /// How long the other members may take after the first one has answered.
    private static let grace = Duration.milliseconds(30)

    /// Broadcasts a query for each tag on the machine's LANs.
    /// - Parameter ports: the members' cluster ports.
    /// - Returns: the client listeners of the members that have answered in time.
    package static func findMembers(
        tags: [[UInt8]], ports: [UInt16], within timeout: Duration,
        usesInterface: @escaping @Sendable (String) -> Bool
    ) async -> [Endpoint] {
        guard let everywhere = Endpoint(host: "::", port: 1) else { return [] }
        let queries = tags.map { DiscoveryQuery(tag: $0, nonce: Blake2b.random(nonceByteCount)) }
        let found = Watched<[Endpoint]>([])
        let inbox = Inbox()
        inbox.receiver.withLock {
            $0 = Inbox.Receiver { datagram, source in
                guard let port = queries.compactMap({ $0.port(inAnswer: datagram) }).first,
                    let listener = Endpoint(address: source.address, port: port)
                else { return }
                found.update { list in
                    if list.count < answerLimit, !list.contains(listener) { list.append(listener) }
                }
            }
        }
        let sockets = await BeaconSocket(bound: everywhere, usesInterface: usesInterface).ask(
            queries.map(\.bytes), at: ports, loop: MultiThreadedEventLoopGroup.singleton.next(), inbox: inbox)
        if !sockets.isEmpty, (try? await found.wait(within: timeout) { !$0.isEmpty })?.isEmpty == false {
            try? await Task.sleep(for: grace)
        }
        for socket in sockets { try? await socket.channel.close() }
        return found.value
    }
}
