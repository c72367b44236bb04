/// The choice between UDP and a member's `DatagramTunnel`.
extension ClusterView {
    /// - Parameter path: nil for the path that currently works.
    mutating func transmit(_ datagram: [UInt8], to position: Int, via path: DatagramPath?) {
        switch path ?? (self[position].tunnel.isOpen ? .tunnel : udpPath(to: position)) {
        case .udp(let endpoint): effects.append(.send(datagram, to: endpoint))
        case .tunnel:
            self[position].tunnel.enqueue(datagram)
            dueTunnels.append(self[position].tag)
        }
    }

    func udpPath(to position: Int) -> DatagramPath { .udp(self[position].endpoint) }

    /// Repeats an unanswered ping on both paths. The copy over UDP keeps a single lost datagram from opening
    /// the tunnel.
    mutating func tryTunnel(ping number: UInt32, to position: Int) {
        // The tunnel may have opened after the ping was sent.
        guard !self[position].tunnel.isOpen else { return send([.ping(number)], to: position) }
        let (boot, now) = (self[position].link.boot, now)
        guard self[position].tunnel.beginTrial(boot: boot, now: now) else { return }
        seal(GossipMessage.ping(number).encoded, to: position, via: udpPath(to: position))
        self[position].link.sentSequence = nil
        send([.ping(number)], to: position, via: .tunnel)
    }

    /// Sends a copy of a ping over UDP if the tunnel is open. Its ack closes the tunnel.
    mutating func tryUDP(ping number: UInt32, to position: Int) {
        guard self[position].tunnel.isOpen else { return }
        seal(GossipMessage.ping(number).encoded, to: position, via: udpPath(to: position))
    }

    /// Starts one exchange for each tunnel that has queued datagrams.
    mutating func flushTunnels() {
        guard !dueTunnels.isEmpty else { return }
        for tag in dueTunnels {
            guard let position = position(of: tag), let batch = self[position].tunnel.beginExchange() else {
                continue
            }
            let member = self[position]
            exchange(batch.encoded, for: .datagrams(to: tag), at: member.endpoint, expecting: member.node)
        }
        dueTunnels = []
    }

    /// Ends an exchange that `flushTunnels` has started.
    /// - Parameter response: nil if the exchange has failed.
    /// - Returns: the member's batch, if it has sent one.
    mutating func endTunnelExchange(with position: Int, response: [UInt8]?) -> DatagramBatch? {
        self[position].tunnel.endExchange()
        guard let response else {
            self[position].tunnel.close()
            return nil
        }
        guard let batch = try? DatagramBatch(parsing: response) else {
            let (boot, now) = (self[position].link.boot, now)
            self[position].tunnel.closeUnsupported(boot: boot, now: now)
            return nil
        }
        dueTunnels.append(self[position].tag)
        return batch
    }
}
