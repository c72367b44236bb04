import Access
import ChunkStore
import FleetModel
import FleetPlan
import OCI
import Prefetch
import Support

extension RolloutInstaller {
    /// Throws if the content fails the check.
    func run(_ check: SitePlan.Check, on content: Rollout.Content) async throws {
        switch check {
        case .tags: try await checkTags(of: content)
        case .settings:
            guard let defect = content.settings.flatMap(FleetEnvironment.defect) else { return }
            throw ContentFailure(.invalid, "the settings are invalid on this node: \(defect)")
        case .policy:
            for image in content.imageReferences {
                let subject = PolicySubject.image(
                    try prefetcher.storedRepository(of: image), tag: image.tag, digest: image.digest)
                try require(await environment.policy.verdict(on: subject).value, for: image)
            }
        case .requirements:
            for image in content.imageReferences {
                guard let digest = image.digest else { continue }
                let manifest = PolicyContent.manifest(
                    try prefetcher.storedRepository(of: image), tag: image.tag, digest)
                try require(await environment.policy.verdict(onContent: manifest).value, for: image)
            }
        case .checksums:
            for file in content.files {
                let found = try await store.peekReference(ReferenceName(file.name))?.h1
                guard let wanted = file.h1, let found, found != wanted else { continue }
                throw ContentFailure(
                    .invalid, "\(file.name) has the checksum \(found) here, but \(wanted) at the head office")
            }
        case .clients: try await content.checkClients(of: rollout.name, environment)
        }
    }

    private func require(_ verdict: PolicyVerdict, for image: ImageReference) throws {
        guard case .deny(let reason) = verdict else { return }
        throw ContentFailure(.denied, "this node's policy denies \(image): \(reason)")
    }

    private func checkTags(of content: Rollout.Content) async throws {
        let others = library.rollouts.filter {
            $0.name != rollout.name && records.records.value[$0.name] != nil
        }
        let claims = others.map { (rollout: $0, tags: (try? $0.content.tags(prefetcher)) ?? [:]) }
        for (tag, target) in try content.tags(prefetcher) {
            guard try await store.peekReference(tag)?.digest ?? target.digest != target.digest else {
                continue
            }
            if let rival = claims.first(where: { $0.tags[tag]?.digest ?? target.digest != target.digest }) {
                throw ContentFailure(
                    .invalid,
                    "rollout \(rival.rollout.name) has \(tag) at another digest; \(remedy(against: rival.rollout))"
                )
            }
            if let pin = try await environment.node.pins.operatorPin(matching: tag) {
                throw ContentFailure(
                    .invalid,
                    "the pin \(pin) keeps \(tag) at another digest; unpin it on \(environment.name)")
            }
        }
    }

    /// Creating both rollouts again is no remedy: after a rollback, it would release the bad build again.
    private func remedy(against rival: Rollout) -> String {
        guard rival.targets(environment.site) else {
            return "it no longer targets this site, so run `edgenode rollout remove \(rival.name)` "
                + "on \(environment.name), not at the head office"
        }
        return "at the head office, give both rollouts the same build of that image, or different tags"
    }
}
