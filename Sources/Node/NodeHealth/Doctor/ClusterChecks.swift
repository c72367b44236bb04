import FoundationEssentials
import Glibc
import Gossip
import NIOCore
import NIOPosix
import NodeCluster
import NodeConfig
import NodeEnvironment
import PeerExchange
import Problems
import StatusModel
import Support
import Upstream

/// Checks this node's cluster credentials and its connectivity to peers.
package struct ClusterChecks {
    package let configuration: NodeConfiguration
    package let key: NodeKey?

    package init(configuration: NodeConfiguration, key: NodeKey?) {
        (self.configuration, self.key) = (configuration, key)
    }

    private var folder: ClusterDirectory { ClusterDirectory(DataDirectory(configuration.node.dataDirectory)) }
    private var mode: NodeMode.Cluster { configuration.mode.cluster }
    /// Whether the node is the only pod of its Kubernetes installation, and so has no peer to discover.
    package var isOnlyPod: Bool { folder.isGenerated && PodAddresses.read(from: folder)?.current.count == 1 }

    // MARK: certificates

    /// Checks the secret, the certificate and the revocation list on disk.
    package func papers(_ wall: Date = Date()) -> [Finding] {
        let notice = configuration.membershipProblem.map { [Finding("cluster", $0)] }
        guard configuration.isClusterMember else {
            return notice ?? [.good("cluster", "this node is not in a cluster")]
        }
        return membership(wall) + (notice ?? [])
    }

    private func membership(_ wall: Date) -> [Finding] {
        guard let key else {
            return [
                .bad(
                    "cluster",
                    "this node cannot take part in the cluster because node.key is missing or cannot be loaded"
                )
            ]
        }
        var source = "the configuration"
        if case .site(_, _, let nodeKey) = mode {
            guard nodeKey == "\(key.id)" else {
                return [
                    .bad(
                        "cluster", "node.key is not the key that joined the site",
                        "run edgenode join again, with a token from `edgenode site replace` at the head office"
                    ).reporting(.standaloneWrongKey)
                ]
            }
            source = "the site's profile"
        }
        do {
            guard let list = mode.list else { return try certificate(key, wall) }
            let credentials = try ClusterCredentials(
                key: key, secret: try mode.readSecret(of: list), members: list.members)
            return [.good("cluster", "\(credentials.cluster), with members listed in \(source)")]
                + trust(in: list, zone: credentials.zone)
        } catch {
            return [.bad("cluster", "\(error)")]
        }
    }

    private func certificate(_ key: NodeKey, _ wall: Date) throws -> [Finding] {
        let membership = try ClusterMembership.read(folder.membership)
        let credentials = try ClusterCredentials(
            key: key, keyring: try folder.readKeyring(root: membership.root), root: membership.root,
            certificate: membership.certificate)
        var findings = [
            Finding.good(
                "cluster",
                "\(credentials.cluster), zone \(credentials.zone), roles \(credentials.roles.names.isEmpty ? "none" : credentials.roles.names.joined(separator: ", "))"
            )
        ]
        var trust = credentials.trust(strictExpiry: configuration.cluster.strictExpiry)
        if let list = try folder.readRevocations() { _ = try trust.merge(list) }
        let now = max(wall, TrustedClock.build)
        switch trust.admit(membership.certificate, key: key.id, now: now) {
        case .failure(let refusal):
            findings.append(.bad("certificate", "\(refusal)", mode.readmissionRemedy(after: "\(refusal)")))
        case .success(let admission):
            guard let end = admission.expires else { break }
            let day = TrustError.day(end)
            if let problem = CertificateExpiry.problem(ofCluster: end, now: now, isStrict: trust.strictExpiry)
            {
                findings.append(Finding("certificate", problem))
            } else {
                let text =
                    end < now
                    ? "accepted after \(day), because cluster.strict_expiry is off" : "valid until \(day)"
                findings.append(.good("certificate", text))
            }
        }
        // `setup --add-node` needs the key on the nodes of a head office.
        let isHeadOffice = credentials.roles.isSuperset(of: [.rollout, .issuer])
        if access(folder.rootKey, F_OK) == 0, !folder.isGenerated, !isHeadOffice {
            findings.append(
                .warning(
                    "root key", "\(folder.rootKey) is on this machine",
                    "once all nodes have joined, move this file off the machine: it is needed only to invite, revoke and renew members, and if it is lost, they must move to a new cluster"
                ))
        }
        return findings
    }

    /// Reports the nodes that do not accept this node as a member.
    package func refusals(_ report: ClusterSummary) -> [Finding] {
        (report.refusedBy ?? []).map {
            .bad(
                "membership", "\($0.address): \($0.reason)",
                "if this node should be a member: " + mode.readmissionRemedy(after: $0.reason)
            ).reporting(.memberRejected)
        }
    }

    /// Reports the keys that cloned machines share, with the remedy for this kind of cluster.
    package func sharedKeys(_ report: ClusterSummary) -> [Finding] {
        report.sharedKeyProblems.map { problem in
            var finding = Finding("key", problem)
            finding.remedy = "on the cloned machine, \(mode.cloneRemedy)"
            return finding
        }
    }

    // MARK: trust

    /// Reports the members of this node's zone that have never been granted its trust. For a member list, `papers`
    /// does that.
    package func trust(_ report: ClusterSummary) -> [Finding] {
        mode.list == nil ? finding(untrusted: report.zoneMembers(.untrusted), zone: report.zone) : []
    }

    private func trust(in list: NodeMode.MemberList, zone: Zone) -> [Finding] {
        let trust = ZoneTrust.of(list.members.map { ($0.key, $0.zone, $0.roles) })
        let untrusted = list.members.filter { $0.zone == zone && trust[$0.key] == .untrusted }
        return finding(untrusted: untrusted.map { $0.address ?? "\($0.key)" }, zone: zone.text)
    }

    private func finding(untrusted names: [String], zone: String) -> [Finding] {
        guard !names.isEmpty else { return [] }
        let shown =
            names.prefix(8).joined(separator: ", ") + (names.count > 8 ? " and \(names.count - 8) more" : "")
        return [
            .warning(
                "trust",
                "the zone \(zone) does not trust \(shown): during an outage, a tag, version list or private module that "
                    + "only one untrusted member has cached fails on the other nodes",
                mode.trustRemedy)
        ]
    }

    // MARK: connectivity

    /// Checks whether the seeds accept a TCP connection, which is all that can be tested for nodes that have
    /// not been discovered.
    package func seeds(except known: Set<String>) async -> [Finding] {
        var addresses = configuration.cluster.seeds.map { "\($0)" }
        if let membership = try? ClusterMembership.read(folder.membership) {
            addresses += membership.seeds.map(\.address)
        }
        addresses += (mode.list?.members ?? []).filter { $0.key != key?.id }.compactMap(\.address)
        var findings: [Finding] = []
        for address in Set(addresses).subtracting(known).sorted().prefix(32) {
            guard let location = try? ListenAddress(parsing: address) else { continue }
            guard await Self.resolves(location.host) else {
                findings.append(
                    .warning(
                        "seed", "cannot resolve the name of \(address) within 3 seconds",
                        "check the name and DNS; if the DNS server is beyond the WAN link, use an IP address")
                )
                continue
            }
            do {
                try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
                    .connectTimeout(.seconds(3)).connect(host: location.host, port: location.port).get()
                    .close()
                    .get()
                findings.append(.good("seed", "\(address) accepts TCP connections"))
            } catch {
                findings.append(
                    .warning(
                        "seed", "cannot connect to \(address) over TCP: \(Self.words(error))",
                        "check that a node is running there and that the firewall allows TCP and UDP on that port"
                    ))
            }
        }
        return findings
    }

    private static func resolves(_ host: String) async -> Bool {
        // A lookup that times out keeps its thread, so it must not share one with the next.
        let (thread, result) = (NIOThreadPool(numberOfThreads: 1), OneShot<Bool>())
        thread.start()
        defer { thread.shutdownGracefully { _ in } }
        thread.submit { _ in result.fulfil(!SystemHostResolver.lookUp(host).isEmpty) }
        return (try? await result.value(within: .seconds(3))) == true
    }

    private static func words(_ error: any Error) -> String {
        if let error = error as? IOError { return String(cString: strerror(error.errnoCode)) }
        guard let error = error as? NIOConnectionError else { return "\(error)" }
        return error.dnsAError.map { "\($0)" } ?? error.connectionErrors.first.map { words($0.error) }
            ?? "\(error)"
    }

    /// Interprets the results of the connectivity probes to and from peers.
    package static func findings(
        _ connectivityProbes: [ConnectivityReport], in mode: NodeMode.Cluster = .invitation(tokenFile: nil)
    ) -> [Finding] {
        let isolation: ProblemCode = if case .site = mode { .neighborsUnreachable } else { .memberAlone }
        guard !connectivityProbes.isEmpty else {
            return [
                .bad("members", "no peer has been discovered yet", mode.discoveryRemedy).reporting(isolation)
            ]
        }
        var findings = connectivityProbes.flatMap(ways)
        for index in findings.indices {
            findings[index].text = mode.correctingAdvice(in: findings[index].text)
        }
        let reached = connectivityProbes.filter {
            ($0.there.datagram != nil || $0.gossipOverTCP == true) && $0.there.stream != nil
        }
        if reached.isEmpty {
            findings.append(
                .bad(
                    "members", "no peer is reachable (\(connectivityProbes.count) tried)",
                    "check this machine's network and firewall first"
                ).reporting(isolation))
        }
        return findings + connectivityProbes.compactMap { remoteMember($0, in: mode) }
            + clocks(connectivityProbes)
    }

    private static func remoteMember(_ probe: ConnectivityReport, in mode: NodeMode.Cluster) -> Finding? {
        guard let reason = probe.remoteBecause else { return nil }
        return .warning(
            "zone",
            "\(probe.name ?? "a member") (\(probe.address)) is not on this LAN, and gets no copies: \(reason)",
            mode.remoteMemberRemedy)
    }

    private static func ways(_ trial: ConnectivityReport) -> [Finding] {
        let key = String(trial.node.split(separator: ":").last?.prefix(12) ?? "")
        let name = "\(trial.name ?? key) (\(trial.address))"
        let there = trial.there
        if there.datagram == nil, there.stream == nil {
            return [
                .warning(
                    "member", "\(name) is unreachable over both UDP and TCP: \(there.streamFailure)",
                    "check that it is running, that its address is current, and that the firewall allows UDP and TCP"
                )
            ]
        }
        var findings: [Finding] = []
        if there.datagram == nil, trial.gossipOverTCP == true {
            findings.append(
                .warning(
                    "member",
                    "\(name): UDP is blocked: \(lostDatagrams(trial)); content is still shared, "
                        + "but gossip uses TCP, which needs two to three times the traffic",
                    "allow UDP in both directions"))
        } else if there.datagram == nil {
            findings.append(
                .bad(
                    "member", "\(name): \(lostDatagrams(trial)), so no content is shared with this peer",
                    "allow UDP in both directions"))
        } else if there.largestDatagram == nil {
            findings.append(
                .bad(
                    "member", "\(name): large UDP packets (1,232 bytes) to this peer are lost",
                    "the path MTU is below 1,280, or a firewall drops fragments: raise the MTU of the tunnel"
                ))
        }
        if there.stream == nil {
            findings.append(
                .bad(
                    "member", "\(name): TCP connection failed: \(there.streamFailure)",
                    "allow TCP to that port; content is transferred over TCP"))
        }
        guard let back = trial.back else {
            if there.stream != nil {
                findings.append(
                    .warning(
                        "member",
                        "\(name): could not test whether this peer can reach this node: \(trial.backFailure ?? "")"
                    )
                )
            }
            return findings
        }
        if back.stream == nil {
            findings.append(
                .bad(
                    "member", "\(name): cannot connect to this node: \(back.streamFailure)",
                    "allow TCP to cluster.listen, and check that peers can reach the cluster.advertise address"
                ))
        }
        if there.largestDatagram != nil, back.datagram != nil, back.largestDatagram == nil {
            findings.append(
                .bad(
                    "member", "\(name): large UDP packets (1,232 bytes) from this peer are lost",
                    "the path MTU is below 1,280: raise the MTU of the tunnel"))
        }
        if findings.isEmpty, let datagram = there.datagram, let stream = there.stream {
            findings.append(
                .good(
                    "member",
                    "\(name): UDP \(text(datagram)), TCP \(text(stream)), reachable in both directions"))
        }
        return findings
    }

    /// Describes the direction in which datagrams are lost.
    private static func lostDatagrams(_ trial: ConnectivityReport) -> String {
        // Both sides have just been sending datagrams every 300 ms.
        let fresh = Duration.seconds(1)
        let arrivesThere = trial.back?.silence.map { $0 < fresh } ?? false
        let arrivesHere = trial.there.silence.map { $0 < fresh } ?? false
        guard trial.back != nil else { return "no response to UDP datagrams" }
        switch (arrivesThere, arrivesHere) {
        case (true, _): return "datagrams reach the peer, but its responses are lost"
        case (false, true): return "datagrams from the peer arrive, but datagrams to it are lost"
        case (false, false): return "datagrams are lost in both directions"
        }
    }

    private static func text(_ span: Duration) -> String {
        "\((span / .milliseconds(1)).formatted(decimals: 1)) ms"
    }

    /// A clock is wrong if it differs from most others that agree with each other.
    private static func clocks(_ connectivityProbes: [ConnectivityReport]) -> [Finding] {
        let limit = 60.0
        let known = connectivityProbes.compactMap { line in line.clockAhead.map { (line, $0) } }
        let apart = known.filter { abs($0.1) > limit }
        guard !apart.isEmpty else {
            return known.map { abs($0.1) }.max().map {
                [.good("clocks", "within \(Int($0.rounded(.up))) s of each other")]
            } ?? []
        }
        func agreeing(_ ahead: Double) -> Int { known.count { abs($0.1 - ahead) <= limit } }
        let own = 1 + agreeing(0)
        let others = apart.map(\.1).sorted().max { agreeing($0) < agreeing($1) } ?? 0
        if agreeing(others) >= max(2, own) {
            return [
                .bad(
                    "clocks",
                    "this node's clock is \(span(others)) \(others > 0 ? "behind" : "ahead of") most peers",
                    "set this machine's clock (systemd-timesyncd, chrony)")
            ]
        }
        let remedy = "set that machine's clock"
        return apart.map { line, ahead in
            own > 1
                ? .warning(
                    "clocks",
                    "the clock of \(line.address) is \(span(ahead)) \(ahead > 0 ? "ahead" : "behind")",
                    remedy)
                : .bad(
                    "clocks",
                    "the clock of \(line.address) is \(span(ahead)) \(ahead > 0 ? "ahead of" : "behind") this node's, and there is "
                        + "no third node to tell which is correct",
                    "set the clock that is wrong (systemd-timesyncd, chrony)")
        }
    }

    private static func span(_ seconds: Double) -> String { "\(Int(abs(seconds))) s" }
}
