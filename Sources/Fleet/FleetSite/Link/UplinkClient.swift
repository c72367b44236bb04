import FleetModel
import FleetPack
import FleetPlan
import Gossip
import Logging
import NIOCore
import Support
import Upstream

/// Performs the operations of `LinkPlan` on one uplink.
struct UplinkClient: Sendable {
    let uplink: Uplink
    let reporter: Reporter
    let host: any LinkHost

    private var environment: FleetEnvironment { reporter.environment.value }

    func perform(_ operation: UplinkOperation) async -> UplinkResult {
        switch operation {
        case .report(let request):
            do {
                if let follower = reporter.runs.follower {
                    return .replied(try await report(following: follower))
                }
                return .replied(try await report(request))
            } catch {
                reporter.runs.follower?.endReport()
                return .failed(UplinkFailure(error))
            }
        case .returnLists(let names):
            return .listsReturned(failed: await returnLists(names))
        case .fetchLists(let offers):
            if let follower = reporter.runs.follower {
                defer { follower.endReport() }
                return .listsFetched(await fetchReleases(offers, for: follower))
            }
            return .listsFetched(await fetchLists(offers))
        case .fetchNames:
            // Each parent asks its own parent for the names before it answers.
            let parents = environment.parents.filter { uplink.isSealed || $0 == uplink.upstream }
            for parent in parents { await host.fetchNames(of: parent, isAnnounced: true) }
            return .namesFetched
        case .poll(let poll):
            let neighbors = nameNeighbors()
            return .pollEnded(await send(poll, for: neighbors), neighbors: neighbors)
        }
    }

    private func nameNeighbors() -> [UInt32] {
        uplink.sessionName.map { reporter.neighborhood.nameListeners(to: $0) } ?? []
    }

    // MARK: reports

    private func report(_ request: ReportRequest) async throws -> ReportExchange {
        let start = reporter.clock.now
        let names = reporter.agent.namesInUse
        let health = await host.measureHealth()
        let clientNodes = reporter.voucher.nodes
        let list = clientNodes.isEmpty ? nil : ClientNodeList(clientNodes.values)
        let signed = reporter.nextReport(
            health: health, namesInUse: request.includes(namesInUse: names) ? names : nil,
            clientNodes: list?.summary, lacksProfileHash: request.lacksProfileHash)
        let sender = environment
        var reply = try await reporter.neighbors.relay.watching(uplink) {
            try await uplink.send(
                signed, clients: (list, reporter.voucher.acceptedList(at: uplink)),
                pollingFor: nameNeighbors(),
                sender)
        }
        if uplink.isNeighbor {
            // The lists and the profile are out of reach, and come from `NeighborFollower` instead.
            reply.offers = [:]
            reply.profileHash = nil
        }
        reporter.voucher.setAcceptedList(list, at: uplink)
        reporter.take(reply, from: uplink)
        var exchange = ReportExchange(
            signed.report, reply: reply, namesInUse: names, settingsDigest: sender.appliedSettings,
            start: start)
        exchange.clientNodes = clientNodes
        return exchange
    }

    // MARK: client nodes

    private func report(following follower: ReleaseFollower) async throws -> ReportExchange {
        let start = reporter.clock.now
        follower.beginReport(at: start)
        let signed = reporter.nextClientReport(health: await host.measureHealth())
        let sender = environment
        var reply = try await uplink.send(signed, sender)
        reporter.take(reply, from: uplink)
        reply.offers = await follower.takeOffers(reply.offers)
        return ReportExchange(
            signed.report, reply: reply, namesInUse: nil, settingsDigest: sender.appliedSettings, start: start
        )
    }

    private func fetchReleases(_ offers: [String: UInt64], for follower: ReleaseFollower) async
        -> FetchedLists
    {
        var fetched = FetchedLists()
        for name in offers.keys {
            do {
                let bytes = try await uplink.get("rollout=\(name)", limit: SiteRelease.byteLimit, environment)
                try await follower.record(bytes, of: name)
                fetched.accepted.append(name)
            } catch {
                fetched.failure = UplinkFailure(error)
                return fetched
            }
        }
        let images = follower.rollouts.value.decisions.values.flatMap { $0.active?.images ?? [] }
        fetched.rolledOutNames = Set(images.compactMap(\.reference).map(\.repository.registry.text))
        return fetched
    }

    // MARK: lists

    /// - Returns: the uploads that have failed, and whether each was refused for good.
    private func returnLists(_ names: [String]) async -> [String: Bool] {
        var failed: [String: Bool] = [:]
        for name in names {
            guard let list = reporter.library.lists.value[name] else { continue }
            do { try await uplink.upload(list, environment) } catch {
                reporter.logger.debug("failed to return rollout \(name) to the head office: \(error)")
                failed[name] =
                    if case UpstreamFailure.refused(let refusal) = error { refusal.status == 403 } else {
                        false
                    }
            }
        }
        return failed
    }

    private func fetchLists(_ offers: [String: UInt64]) async -> FetchedLists {
        var fetched = FetchedLists()
        if uplink.isNeighbor { return fetched }
        // The nodes of a head office replicate their rollouts instead of installing them.
        if case .member(let node) = uplink, environment.isHeadOfficePeer(node) { return fetched }
        await reporter.agent.noteOffers(Set(offers.keys))
        for (name, serial) in offers {
            do {
                try await fetchList(name)
                fetched.accepted.append(name)
            } catch  where Uplink.isLinkFailure(error) {
                fetched.failure = UplinkFailure(error)
                guard error is Uplink.Refusal else { return fetched }
                fetched.refused[name] = ListRejection(serial: serial, reason: "\(error)")
            } catch {
                let signer = (error as? RolloutLibrary.Refusal)?.untrustedSigner
                fetched.rejected[name] = ListRejection(
                    serial: serial, reason: "\(error)", untrustedSigner: signer?.description)
            }
        }
        fetched.rolledOutNames = rolledOutNames
        return fetched
    }

    private func fetchList(_ name: String) async throws {
        let bytes = try await uplink.get(
            "\(CompressedList.queryField)=1&rollout=\(name)", limit: SignedRollout.byteLimit, environment)
        let list = try await CompressedList.decompress(bytes, limit: SignedRollout.byteLimit)
        let signed = try SignedRollout(parsing: list)
        // A copy of a head office can sign lists too, and they would reach all sites without approval.
        guard signed.signer != reporter.key.id || !environment.inventory.exists else {
            throw RolloutLibrary.Refusal(
                description: "a head office takes its own lists only from its sites; see edgenode fleet")
        }
        try await reporter.accept(signed)
    }

    private var rolledOutNames: Set<String> {
        let site = environment.site
        let contents = reporter.library.rollouts.filter { $0.targets(site) }.map(\.namedContent)
        let registries = contents.flatMap(\.imageReferences).map(\.repository.registry.text)
        let modules = contents.flatMap(\.files).filter(\.isPrivate).map { file in
            String(file.name.prefix { $0 != "@" })
        }
        return Set(registries + modules)
    }

    // MARK: polls

    private func send(_ poll: Poll, for neighbors: [UInt32]) async -> Poll.Ending {
        guard let parent = uplink.upstream else { return .answered(.unknown) }
        var request = UpstreamRequest(
            Uplink.url(of: parent, path: PollRequest.path, query: poll.request(for: neighbors).query),
            limit: Int64(poll.timing.count + PollResult.length),
            authorization: poll.needsHeaders ? .configured : .none)
        request.timeout = poll.timing.heartbeat + PollTuner.grace
        request.longPoll = request.timeout
        var hasHead = false
        do {
            let response = try await uplink.send(request, environment)
            defer { response.cancel() }
            hasHead = true
            var body: [UInt8] = []
            while let part = try await response.next() { body += part.readableBytesView }
            return .answered(try PollResult(parsing: body))
        } catch {
            switch error as? UpstreamFailure {
            case .timeout(_, let phase, _) where phase != .connecting:
                return .silent
            case .refused(let refusal) where refusal.status < 500 && refusal.status != 408:
                return .refused(isUnknownPath: Uplink.Refusal.Kind(status: refusal.status) == .unsupported)
            default:
                return .broken(hasHead: hasHead)
            }
        }
    }
}

extension UplinkFailure {
    fileprivate init(_ error: any Error) {
        let reason = "\(error)"
        switch (error as? Uplink.Refusal)?.kind {
        case .unsupported: self = .unknownPath(reason)
        case .unauthorized: self = .unauthorized(reason)
        case .forbidden: self = .forbidden(reason)
        case .invalid: self = .invalid(reason)
        case .unavailable: self = .unreachable(reason)
        case nil: self = error is WireError ? .invalid(reason) : .unreachable(reason)
        }
    }
}
