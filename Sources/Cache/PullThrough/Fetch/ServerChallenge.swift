import ChunkStore
import FetchPlanning
import Gossip
import PeerExchange
import Support
import Synchronization
import Upstream

/// Watches a transfer from peers for the moment at which a server would finish it several times sooner.
///
/// The peers continue meanwhile, so a server that is slow or unreachable costs no time.
struct ServerChallenge: Sendable {
    /// A server is tried only if the peers need at least this many more seconds.
    private static let worthTrying = 4.0
    /// A trial requests this share of the missing bytes, within `trialSizes`.
    private static let trialShare: Int64 = 50
    private static let trialSizes: ClosedRange<Int64> = 128 << 10...8 << 20

    private let download: Download
    private let peers: SourceEstimate
    private let servers: [(source: any BodySource, kind: SourceEstimate.Kind)]
    private let size: Int64
    private let following: PeerNetwork.Following?

    /// Returns nil if the peers cannot be replaced.
    init?(to body: any PeerBody, in download: Download) {
        guard let peers = body.estimate, let size = body.metadata.size, size > Self.trialSizes.lowerBound,
            download.state.withLock({ $0.plan.mayPassNodes })
        else { return nil }
        // Without a digest, only the server from which the peers have the body is likely to send the same bytes.
        servers = download.servers.filter {
            download.request.expected != nil || body.metadata.origin == .upstream($0.source.name)
        }
        guard !servers.isEmpty, peers.place == nil else { return nil }
        (self.download, self.peers, self.size) = (download, peers, size)
        following = body.following
    }

    private var meter: SourceMeter { download.coordinator.meter }

    /// Returns true when a server has outpaced the peers, and false when the task is canceled.
    /// - Parameter received: returns the bytes that the download has.
    func wait(for ingest: Ingest, received: () -> Int64) async -> Bool {
        download.coordinator.challenges.wrappingAdd(1, ordering: .relaxed)
        defer { download.coordinator.challenges.wrappingSubtract(1, ordering: .relaxed) }
        let start = ContinuousClock.now
        var pace = TransferPace(from: peers)
        var lacking: Set<SourceID> = []
        // A site on the path that has taken over first fetches the bytes that this node already has.
        let (initial, lag) = (following?.sharesLinks == true ? 0 : received(), following?.lag ?? 0)
        repeat {
            let bytes = received()
            pace.observe(bytes, isWriting: ingest.isWriting, now: meter.now)
            // A followed zone sends a piece at a time, and nothing before its first, so only the average is known.
            let elapsed = max((.now - start) / .seconds(1), 0.001)
            // The connections of several nodes need time to divide their link.
            if elapsed < 1.5, lag == 0, sharers > 1,
                download.coordinator.peers?.members.contains(where: { $0.isNear && $0.isAlive }) == true
            {
                continue
            }
            let rate =
                lag > 0 ? Double(bytes - initial + lag) / elapsed : pace.rate ?? knownShare(after: elapsed)
            guard let observed = observed(rate) else { continue }
            let missing = (size - bytes) * sharers
            // A site on the path to the upstream is slower than the upstream only if its node is at fault.
            let mayTry =
                following?.sharesLinks != true || elapsed > 5 && observed.presumedSeconds(for: missing) > 120
            for (source, kind) in servers where !lacking.contains(.server(source.name)) {
                var server = meter.estimate(ofServer: source.name, kind)
                let isFaster = meter.ranking.outpaces(server, observed, for: missing)
                // A bucket may lack the body, however fast it is.
                if isFaster ? kind == .bucket : mayTry && isWorthTrying(server, against: observed, missing) {
                    guard await measure(source, missing: size - bytes) else {
                        lacking.insert(server.id)
                        continue
                    }
                    server = meter.estimate(ofServer: source.name, kind)
                }
                guard meter.ranking.outpaces(server, observed, for: (size - received()) * sharers) else {
                    continue
                }
                download.changeChoice { [server] in $0.outpaced = (observed, server) }
                return true
            }
        } while (try? await Task.sleep(for: .milliseconds(.now - start < .seconds(1) ? 25 : 100))) != nil
        return false
    }

    /// The transfers that may share the link with this one. A server's rate is that of the whole link.
    private var sharers: Int64 {
        // Downloads that follow a neighbor count too, because that neighbor uses the same link.
        let large = download.coordinator.runningFlights.count { other in
            other.proven.current == nil && other.request.size ?? .max > Self.trialSizes.lowerBound
                && other.state.withLock { $0.isWanted(.now) }
        }
        return Int64(max(1, large, download.coordinator.challenges.load(ordering: .relaxed)))
    }

    /// Returns this transfer's share of the rate that was measured earlier. It decides only at the start, for a body
    /// whose size was unknown when its sources were ranked.
    private func knownShare(after seconds: Double) -> Double? {
        guard download.request.size == nil, seconds < 0.1 else { return nil }
        return peers.rate.map { $0 / Double(sharers) }
    }

    /// Returns the peers at the rate at which they deliver, or nil if that is unknown or no server may replace them.
    private func observed(_ rate: Double?) -> SourceEstimate? {
        guard var rate = rate.map({ $0 * Double(sharers) }) else { return nil }
        if download.layer?.savesBytes == true {
            // A delta may be slow because it is being computed. Only a slow link is a reason to give it up.
            guard let link = meter.measurement(of: peers.id)?.rate else { return nil }
            rate = max(rate, link)
        }
        var observed = peers
        observed.rate = rate
        return meter.ranking.mayPass(observed) ? observed : nil
    }

    private func isWorthTrying(_ server: SourceEstimate, against peers: SourceEstimate, _ missing: Int64)
        -> Bool
    {
        server.rate == nil && download.layer?.savesBytes != true
            && peers.presumedSeconds(for: missing) >= Self.worthTrying && meter.beginTrial(of: server.id)
    }

    /// Measures a server with the first bytes of the body, and discards them.
    /// - Returns: whether the server has sent them.
    private func measure(_ source: any BodySource, missing: Int64) async -> Bool {
        let count = min(
            size, max(Self.trialSizes.lowerBound, min(missing / Self.trialShare, Self.trialSizes.upperBound)))
        let asked = ContinuousClock.now
        guard let response = try? await source.open(from: 0, to: count, validator: nil) else { return false }
        defer { response.body.cancel() }
        let answered = ContinuousClock.now
        var received: Int64 = 0
        while received < count {
            guard let bytes = try? await response.body.next() else { return false }
            received += Int64(bytes.readableBytes)
        }
        meter.noteResponse(of: .server(source.name), after: answered - asked)
        // Some of the wait for the response counts, because the first bytes may have arrived with its head.
        let time = .now - answered + min(answered - asked, .milliseconds(10))
        let seconds: Double = time / .seconds(1)
        meter.note(rate: Double(received) / seconds, of: .server(source.name))
        return true
    }
}
