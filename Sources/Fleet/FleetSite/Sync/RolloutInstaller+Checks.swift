import Access
import ChunkStore
import FleetModel
import FleetPlan
import OCI
import Prefetch
import Support

extension RolloutInstaller {
    /// Throws if the content fails the check.
    func run(_ check: SitePlan.Check, on revision: Rollout) async throws {
        let content = revision.content
        switch check {
        case .pins: try await checkPins(against: revision)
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
        case .clients: try await content.checkClients(of: name, environment)
        }
    }

    private func require(_ verdict: PolicyVerdict, for image: ImageReference) throws {
        guard case .deny(let reason) = verdict else { return }
        throw ContentFailure(.denied, "this node's policy denies \(image): \(reason)")
    }

    private func checkPins(against revision: Rollout) async throws {
        let shared = rolloutStore.sharedTags(of: [revision.content], activating: revision)
        for (tag, target) in try revision.content.tags(prefetcher)
        where shared.winner(of: tag.text)?.rollout == name {
            guard let current = try await store.peekReference(tag), current.digest != target.digest,
                let pin = try await environment.node.pins.operatorPin(matching: tag)
            else { continue }
            throw ContentFailure(
                .invalid, "the pin \(pin) keeps \(tag) at another digest; unpin it on \(environment.name)")
        }
    }
}
