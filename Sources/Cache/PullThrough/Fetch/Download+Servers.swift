import Bandwidth
import ChunkStore
import FetchPlanning
import Gossip
import PeerExchange
import Upstream

/// Ranks a download's bucket, parent and upstream.
extension Download {
    /// The servers that may be preferred to peers: the bucket, and the first of the other sources.
    var servers: [(source: any BodySource, kind: SourceEstimate.Kind)] {
        guard !request.isStated, request.peers?.holders.isEmpty == true else { return [] }
        let sources = request.sources.map(\.member)
        return sources.filter { $0.name == bucket }.map { ($0, .bucket) }
            + sources.filter { $0.name != bucket }.prefix(1).map { ($0, .upstream) }
    }

    /// Describes the download for the choice of its next source.
    func search(localZoneFailed: Bool) -> SourceSearch {
        let ingest = ingest
        var search = SourceSearch()
        search.localZoneFailed = localZoneFailed
        search.present = ingest?.present ?? []
        search.missing = (request.size ?? ingest?.size).map { $0 - (ingest?.presentCount ?? 0) }
        let tries = state.withLock { $0.plan.peers }
        let isSlow = tries.isLocalZoneSlow
        search.localZoneIsSlow = isSlow
        // A bucket may lack the body, so it replaces peers only after a trial.
        search.servers = servers.filter { tries.mayBePassedOver && $0.kind == .upstream }.map {
            coordinator.meter.estimate(ofServer: $0.source.name, $0.kind)
        }
        // The wait ends by a comparison with a server.
        search.awaitsBusyNeighbors =
            !search.servers.isEmpty && !request.isRefresh && state.withLock { $0.plan.staysWithBusyHolders }
        // A peer may have been measured while the neighbors shared the link. Its transfer shows whether it is slow.
        let neighbors = coordinator.peers?.members.count { $0.isNear && $0.isAlive } ?? 0
        for index in search.servers.indices where !isSlow {
            search.servers[index].rate = search.servers[index].rate.map { $0 / Double(1 + min(neighbors, 7)) }
        }
        // A node that has left slow peers follows no zone again, unless the faster source has failed.
        search.leaseRequest = tries.arePassedOver || relay != nil ? nil : leaseRequest()
        if tries.mayBePassedOver { search.leaseRequest?.abandoned = tries.abandoned }
        return search
    }

    /// Returns nil if this download cannot be shared with other zones.
    private func leaseRequest() -> LeaseRequest? {
        guard !servers.isEmpty, state.withLock({ $0.plan.body.firstCount == nil }),
            let source = originalRequest.sources.first?.member, let server = source.sharedServer
        else { return nil }
        let meter = coordinator.meter
        return LeaseRequest(
            upstream: meter.estimate(ofServer: source.name, .upstream),
            pace: meter.ranking.savesBytes ? .limited : flow.priority == .ahead ? .background : .full,
            address: {
                await server.transport.directAddress(of: server.origin).flatMap {
                    Endpoint(address: $0.bytes, port: UInt16(clamping: server.origin.port))
                }
            },
            isEarly: { [weak self] in
                self?.state.withLock { $0.plan.mayChangeSource(having: $0.ingest?.presentCount ?? 0) }
                    ?? false
            })
    }

    /// Changes the record of this download's sources, which `edgenode why` shows.
    func changeChoice(_ change: (inout SourceMeter.Choice) -> Void) {
        coordinator.meter.changeChoice(for: subject, change)
    }

    /// The key of that record.
    var subject: ContentRequest.Subject {
        request.peers?.ask.subject ?? request.expected.map { .blob($0) } ?? .reference(request.name)
    }
}

extension FetchRequest {
    /// Adds the bucket before the other sources, or after them if the first of those outpaces it.
    mutating func add(bucket: any BodySource, rankedBy meter: SourceMeter) {
        let estimates =
            [meter.estimate(ofServer: bucket.name, .bucket)]
            + sources.prefix(1).map { meter.estimate(ofServer: $0.member.name, .upstream) }
        let isFirst = meter.ranking.rank(estimates, for: size ?? 0).first?.kind == .bucket
        sources.insert(.init(bucket, onAnyFailure: true), at: isFirst ? 0 : 1)
    }
}
