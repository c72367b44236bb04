import FleetModel
import Foundation
import Gossip
import NodeCluster
import NodeConfig
import NodeHealth
import PeerExchange
import ServerTesting
import StatusModel
import Testing
import Upstream

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeTestSupport

@Suite("edgenode doctor")
struct DoctorTests {
    private static let well = PeerProbeResult(
        datagram: .milliseconds(1), largestDatagram: .milliseconds(1), stream: .milliseconds(3),
        silence: .seconds(1), clock: FakeTime.date)

    /// A member, with what differs from one to which all ways are open.
    private func member(
        _ number: Int = 1, there: (inout PeerProbeResult) -> Void = { _ in },
        back: (inout PeerProbeResult) -> Void = { _ in },
        clockAhead: Double = 0.1
    ) -> ConnectivityReport {
        var (one, other) = (Self.well, Self.well)
        there(&one)
        back(&other)
        return ConnectivityReport(
            node: "edgenode-ed25519:member\(number)", address: "192.0.2.\(number):4891", there: one,
            back: other,
            clockAhead: clockAhead)
    }

    private func found(
        _ connectivityProbes: ConnectivityReport..., sourceLocation: SourceLocation = #_sourceLocation
    ) -> [String] {
        ClusterChecks.findings(connectivityProbes).filter { $0.verdict != .good }.map {
            "\($0.verdict.rawValue) \($0.subject): \($0.text)"
        }
    }

    @Test func reportsNoProblemOnHealthyNetwork() {
        #expect(found(member(1), member(2)) == [])
        #expect(ClusterChecks.findings([member()]).count == 2)
    }

    @Test func reportsDirectionOfDatagramLoss() {
        let lost: (inout PeerProbeResult) -> Void = { $0.datagram = nil }
        func both(_ there: Duration?, _ back: Duration?) -> String {
            found(
                member(
                    there: {
                        lost(&$0)
                        $0.silence = there
                    },
                    back: {
                        lost(&$0)
                        $0.silence = back
                    })
            ).joined()
        }
        #expect(both(.seconds(100), .milliseconds(300)).contains("its responses are lost"))
        #expect(both(.milliseconds(300), .seconds(100)).contains("datagrams to it are lost"))
        #expect(both(.seconds(100), nil).contains("in both directions"))
    }

    @Test func blockedUDPIsOnlyAWarningIfGossipUsesTCP() {
        var line = member(there: { $0.datagram = nil })
        #expect(found(line).joined().contains("no content is shared"))
        line.gossipOverTCP = true
        #expect(found(line).joined().contains("UDP is blocked"))
        #expect(!ClusterChecks.findings([line]).contains { $0.verdict == .bad })
    }

    @Test func distinguishesSmallMTUFromBlockedPath() {
        #expect(found(member(there: { $0.largestDatagram = nil })).joined().contains("to this peer are lost"))
        #expect(
            found(member(back: { $0.largestDatagram = nil })).joined().contains("from this peer are lost"))
    }

    @Test func reportsWhichSideCannotConnect() {
        let closed: (inout PeerProbeResult) -> Void = {
            $0.stream = nil
            $0.streamFailure = "refused"
        }
        let there = found(member(there: closed), member(2))
        #expect(there == ["PROBLEM member: member1 (192.0.2.1:4891): TCP connection failed: refused"])
        #expect(found(member(back: closed)).joined().contains("cannot connect to this node: refused"))
    }

    @Test func blamesLocalNodeOnlyWhenAllPeersAreUnreachable() {
        let gone: (inout PeerProbeResult) -> Void = {
            $0 = PeerProbeResult(streamFailure: "timed out", clock: Date())
        }
        var line = member(2, there: gone)
        line = ConnectivityReport(
            node: line.node, address: line.address, there: line.there, backFailure: "timed out")
        let one = ClusterChecks.findings([member(1), line])
        #expect(one.filter { $0.verdict == .warning }.count == 1)
        #expect(!one.contains { $0.verdict == .bad })
        #expect(ClusterChecks.findings([line]).contains { $0.verdict == .bad })
        #expect(ClusterChecks.findings([]).contains { $0.verdict == .bad })
    }

    @Test func identifiesNodeWithSkewedClock() {
        let other = found(member(1), member(2), member(3, clockAhead: 4000))
        #expect(other == ["warning clocks: the clock of 192.0.2.3:4891 is 4000 s ahead"])
        let own = found(member(1, clockAhead: 4000), member(2, clockAhead: 4001), member(3))
        #expect(own == ["PROBLEM clocks: this node's clock is 4000 s behind most peers"])
        let two = found(member(1), member(2, clockAhead: -4000), member(3, clockAhead: 9000))
        #expect(
            two == [
                "warning clocks: the clock of 192.0.2.2:4891 is 4000 s behind",
                "warning clocks: the clock of 192.0.2.3:4891 is 9000 s ahead",
            ])
        #expect(found(member(1, clockAhead: 4000)).joined().contains("no third node to tell which"))
    }

    @Test func probeRoundTripsAndRejectsInvalidEncoding() throws {
        var trial = Self.well
        trial.silence = nil
        trial.streamFailure = "no route to host"
        #expect(try PeerProbeResult(parsing: trial.encoded) == trial)
        for count in 0..<trial.encoded.count {
            #expect(throws: (any Error).self) {
                try PeerProbeResult(parsing: Array(trial.encoded.prefix(count)))
            }
        }
    }

    @Test func checksDirectoryKeyAndClockWithoutChangingThem() throws {
        let folder = try TemporaryDirectory()
        var configuration = try NodeConfiguration.parse("", environment: ["HOME": folder.path]).configuration
        configuration.node.dataDirectory = folder.path + "/data"
        var machine = MachineChecks(configuration: configuration)
        #expect(machine.disk().map(\.verdict) == [.warning])
        #expect(machine.key().1.map(\.verdict) == [.warning])
        #expect(!FileManager.default.fileExists(atPath: folder.path + "/data"))

        configuration.node.dataDirectory = folder.path
        machine = MachineChecks(configuration: configuration)
        let key = try NodeKeyFile.loadOrCreate(at: folder.path + "/node.key")
        #expect(machine.key().0?.id == key.id)
        chmod(folder.path + "/node.key", 0o644)
        #expect(machine.key().1.map(\.verdict) == [.bad])
        #expect(machine.clock(Date(timeIntervalSince1970: 0)).map(\.verdict) == [.bad])
        #expect(machine.clock(TrustedClock.build.addingTimeInterval(86_400)).map(\.verdict) == [.good])
    }

    @Test func reportsExpiringCertificateAndWorldReadableKey() async throws {
        let folder = try TemporaryDirectory()
        let (file, key) = (folder.path + "/tls.pem", folder.path + "/tls.key")
        let made = try await TestProcess.run(
            "/usr/bin/openssl",
            [
                "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days",
                "30",
                "-subj", "/CN=edge.example", "-keyout", key, "-out", file,
            ])
        #expect(made.status == 0, "\(made.errors)")
        let text = "[tls]\ncertificate_file = \"\(file)\"\nprivate_key_file = \"\(key)\"\n"
        let configuration = try NodeConfiguration.parse(text, environment: ["HOME": folder.path])
            .configuration
        let machine = MachineChecks(configuration: configuration)
        func verdicts(inDays days: Double) -> [Finding.Verdict] {
            machine.clock(Date(timeIntervalSinceNow: days * 86_400)).map(\.verdict)
        }
        chmod(key, 0o600)
        #expect(verdicts(inDays: 0) == [.good, .good])
        #expect(verdicts(inDays: 20) == [.good, .warning])
        #expect(verdicts(inDays: 31) == [.good, .bad])
        chmod(key, 0o644)
        #expect(verdicts(inDays: 0) == [.good, .good, .bad])
        #expect(machine.clock().last?.remedy?.contains("chmod o-rwx \(key)") == true)
    }
}

@Suite("Upstream checks of edgenode doctor")
struct UpstreamFindingTests {
    @Test func reportsSharedUpstreamFailureOnce() {
        let unreachable = (1...20).map { number in
            let name = "registry\(number).example"
            return (
                location: "https://\(name)",
                result: Result<Duration, UpstreamFailure>.failure(
                    .unreachable(upstream: name, reason: "the host name does not resolve"))
            )
        }
        let refused = (
            location: "https://other.example",
            result: Result<Duration, UpstreamFailure>.failure(
                .unreachable(upstream: "other.example", reason: "connection refused"))
        )
        let good = (
            location: "http://10.0.0.1", result: Result<Duration, UpstreamFailure>.success(.milliseconds(3))
        )
        let findings = UpstreamChecks.findings(unreachable + [refused, good])
        #expect(findings.count == 3)
        #expect(findings[0].text.hasPrefix("20 of 22 are unreachable: the host name does not resolve"))
        #expect(findings[0].text.contains("registry7.example"))
        #expect(findings[2] == .good("upstream", "http://10.0.0.1 is reachable (3 ms)"))
    }
}
