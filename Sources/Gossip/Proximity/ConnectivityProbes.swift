/// Tests on an operator's request whether UDP datagrams reach a member and return. These pings are separate
/// from the failure detector's and do not affect the member's status.
struct ConnectivityProbes: Sendable {
    private struct ConnectivityProbe: Sendable {
        let number: UInt32
        let token: UInt64
        let target: Int
        let size: ProbeSize
        let begun: GossipTime
        var again: GossipTime
    }

    private static let limit = 256
    /// A probe fails after this long without a response.
    private static let timeout = Duration.milliseconds(1500)
    private static let pause = Duration.milliseconds(300)

    private var running: [ConnectivityProbe] = []

    var nextWake: GossipTime {
        running.reduce(.distantFuture) { min($0, $1.again, $1.begun + Self.timeout) }
    }

    mutating func begin(of node: NodeID, _ size: ProbeSize, token: UInt64, _ cluster: inout ClusterView) {
        guard let position = cluster.position(of: node), running.count < Self.limit else {
            return cluster.effects.append(.tried(token: token, nil))
        }
        let trial = ConnectivityProbe(
            number: cluster.nextNumber(), token: token, target: position, size: size, begun: cluster.now,
            again: cluster.now + Self.pause)
        running.append(trial)
        Self.ping(trial, &cluster)
    }

    /// Retransmits unanswered pings and fails the probes that have timed out.
    mutating func tick(_ cluster: inout ClusterView) {
        for index in running.indices where cluster.now >= running[index].again {
            running[index].again = cluster.now + Self.pause
            Self.ping(running[index], &cluster)
        }
        for trial in running where cluster.now - trial.begun >= Self.timeout {
            cluster.effects.append(.tried(token: trial.token, nil))
            if trial.size == .usual { cluster.tryTunnel(ping: trial.number, to: trial.target) }
        }
        running.removeAll { cluster.now - $0.begun >= Self.timeout }
    }

    /// - Returns: whether the ack belonged to a connectivity probe.
    mutating func handleAck(_ number: UInt32, from position: Int, _ cluster: inout ClusterView) -> Bool {
        guard let index = running.firstIndex(where: { $0.number == number && $0.target == position }) else {
            return false
        }
        let trial = running.remove(at: index)
        cluster.effects.append(.tried(token: trial.token, cluster.now - trial.begun))
        return true
    }

    private static func ping(_ trial: ConnectivityProbe, _ cluster: inout ClusterView) {
        let path = cluster.udpPath(to: trial.target)
        switch trial.size {
        case .usual: cluster.send([.ping(trial.number)], to: trial.target, via: path)
        case .largest: cluster.seal(GossipMessage.paddedPing(trial.number), to: trial.target, via: path)
        }
    }
}
