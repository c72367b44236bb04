import FleetModel
import FleetPlan
import Gossip
import NodeConfig
import OCI
import Prefetch
import PullThrough
import SiteClients
import Support

/// Determines the `Readiness` of one node from its records and its store, without any request over the WAN.
struct NodeReadiness {
    let name: String
    let environment: FleetEnvironment
    let records: SiteRecords
    let agent: SiteAgent
    let reporter: Reporter
    /// Whether the caller may read error messages, which can name any content.
    let showsErrors: Bool

    /// - Parameter isForClientNode: whether a client node asks, which also follows the lists that this node has signed.
    func readiness(of images: [ImageLookup.Image], isForClientNode: Bool = false) async throws -> Readiness {
        let lookup = ImageLookup(images) { [prefetcher = environment.prefetcher] image in
            image.reference.flatMap { try? prefetcher.storedRepository(of: $0) }?.description
                ?? image.repository
        }
        let signed = reporter.library.lists.value[name]
        if isForClientNode, let signed, signed.signer == environment.node.key.id {
            return readiness(ofPublished: signed.rollout, lookup)
        }
        let list = signed?.signer == environment.node.key.id ? nil : signed?.rollout
        let installed = records.records.value[name]
        guard list != nil || installed != nil || receivesRollouts || isForClientNode else {
            return Readiness(
                .notEnrolled,
                "\(environment.name) is not enrolled in a site, so it receives no rollouts; use a site's node, or "
                    + "enroll this one with edgenode join or the chart's joinSecret")
        }
        switch lookup.match(list: list, installed: installed, site: environment.site) {
        case .active(let revision): return try await readiness(ofActive: revision)
        case .superseded(let images): return try await readiness(ofSuperseded: images)
        case .due(let revision): return readiness(ofDue: revision, in: list ?? revision)
        case .deferred(let revision): return answer(.waiting, revision, "waiting for the canary sites")
        case .untargeted(let revision):
            return answer(.waiting, revision, "it does not target the site \(environment.site.name)")
        case .rolledBack:
            return Readiness(
                .failed,
                "an operator has rolled these images back on \(environment.name); see edgenode status on that node"
            )
        case .unknown: return unknown(active: installed?.active.revision)
        }
    }

    /// The signer of a rollout holds all of its content.
    private func readiness(ofPublished list: Rollout, _ lookup: ImageLookup) -> Readiness {
        let offer = reporter.releaseOffer(of: name, clientRevision: 0)
        switch lookup.match(published: list, active: offer?.active, site: environment.site) {
        case .active(let revision): return answer(.complete, revision, "complete")
        case .due(let revision), .deferred(let revision), .untargeted(let revision):
            return answer(.waiting, revision, "waiting \(offer?.obstacle ?? "")")
        case .superseded, .rolledBack, .unknown: return unknown(active: offer?.active?.revision)
        }
    }

    /// Whether this node is enrolled, or is configured by hand to trust another node's rollouts.
    private var receivesRollouts: Bool {
        if environment.siteKeys != nil { return true }
        let signers = environment.settings.trustedKeys + environment.members.map(\.node)
        return environment.inventory.sites.isEmpty
            && signers.contains { $0 != environment.node.key.id && environment.trusts($0) }
    }

    /// The installer's last result is lost at a restart, and may be about a newer revision, so this checks again.
    private func readiness(ofActive revision: Rollout) async throws -> Readiness {
        guard try await isStored(revision.content) else {
            return answer(.waiting, revision, "active, but some of its content is missing at the site")
        }
        do { try await revision.content.checkClients(of: name, environment) } catch let failure
            as ContentFailure
        {
            return answer(.failed, revision, cause("failed: clients cannot pull it", failure.description))
        }
        return answer(.complete, revision, "complete")
    }

    private func readiness(ofSuperseded images: [Rollout.Image]) async throws -> Readiness {
        var content = Rollout.Content()
        content.images = images
        let subject = "a newer revision of \(name) is active on \(environment.name)"
        guard try await isStored(content) else {
            return Readiness(
                .waiting, "\(subject), and these images are no longer stored; deploy it, or roll back")
        }
        return Readiness(.superseded, "\(subject), and these images are still stored")
    }

    private func readiness(ofDue revision: Rollout, in list: Rollout) -> Readiness {
        let entries = agent.progress.value.report(on: [(list, false)], rejections: [:])
        let progress = entries[name]?.progress ?? RolloutProgress(.pending)
        guard progress.state == .failed else { return answer(.waiting, revision, text(of: progress)) }
        func failure(_ summary: String) -> Readiness {
            answer(.failed, revision, cause("failed: \(summary)", progress.detail))
        }
        switch agent.failureKinds.value[name] {
        case .unavailable, .cancelled, nil:
            return answer(.waiting, revision, cause("the download is interrupted", progress.detail))
        case .denied, .unauthorized: return failure("a policy or an access rule denies its content")
        case .noSpace: return failure("not enough disk space")
        case .notFound: return failure("the parent lacks an image or a platform")
        case .invalid: return failure("the node cannot install it")
        }
    }

    private func unknown(active: Int?) -> Readiness {
        let link = reporter.link.status.value
        if let reason = link.rejections[name]?.reason {
            return Readiness(
                .failed, cause("\(environment.name) has refused the newest revision of \(name)", reason))
        }
        let contacts = link.contacts.values
        let isOffline = !contacts.isEmpty && contacts.allSatisfy { $0.outage != nil }
        return Readiness(
            .unknown,
            "\(environment.name) knows no revision of \(name) with these images"
                + (active.map { "; revision \($0) is active" } ?? "")
                + (isOffline ? "; the head office is unreachable" : ""))
    }

    /// Whether this node has the manifests and tags, and it or a neighbor that is alive has each other part.
    private func isStored(_ content: Rollout.Content) async throws -> Bool {
        let prefetcher = environment.prefetcher
        let shared = RolloutStore(environment: environment, records: records).sharedTags(of: [content])
        for (tag, target) in try content.tags(prefetcher) {
            // A tag that another rollout moves never reaches this image, so waiting for it would not help.
            let rival = shared.winner(of: tag.text).flatMap { $0.rollout == name ? nil : $0.image.digest }
            let current = try await prefetcher.store.peekReference(tag)?.digest
            guard current?.description == rival ?? target.digest.description else { return false }
        }
        let survey = try await examine(content)
        let neighbors = Set(environment.neighbors.filter { $0.state == .alive }.map(\.node))
        for part in survey.missing {
            guard let holders = await environment.node.cluster?.holders(of: part),
                !neighbors.isDisjoint(with: holders)
            else { return false }
        }
        return !survey.lacksManifests
    }

    /// A new client's platform must not keep this machine's pods from starting, so the clients' platforms count only
    /// if an image has none of the configured ones.
    private func examine(_ content: Rollout.Content) async throws -> Prefetcher.Survey {
        var prefetcher = environment.prefetcher.including(platformsOf: content)
        let files = try content.moduleFiles()
        do {
            return try await prefetcher.examine(content.imageReferences, files)
        } catch let failure as ContentFailure where failure.kind == .notFound {
            prefetcher.platforms += environment.addedPlatforms(for: content, of: name)
            return try await prefetcher.examine(content.imageReferences, files)
        }
    }

    private func text(of progress: RolloutProgress) -> String {
        guard progress.state == .fetching, let total = progress.totalBytes else {
            return progress.state == .waiting ? "waiting \(progress.detail ?? "")" : "pending"
        }
        return "fetching, \(progress.label) of \(ByteSize.rounded(total))"
            + (progress.secondsLeft.map { ", \(DurationText.text(.seconds($0))) left" } ?? "")
    }

    private func answer(_ state: Readiness.State, _ revision: Rollout, _ text: String) -> Readiness {
        Readiness(
            state, revision: revision.revision,
            "revision \(revision.revision) of \(name) on \(environment.name): \(text)")
    }

    private func cause(_ summary: String, _ error: String?) -> String {
        guard showsErrors, let error else { return "\(summary); see edgenode status on that node" }
        return "\(summary) (\(error))"
    }
}
