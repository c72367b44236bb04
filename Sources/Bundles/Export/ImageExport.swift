import ChunkStore
import HostedLog
import OCI
import RegistryCore
import Replication
import Routing
import Support

/// Adds all parts of one image to an export plan.
struct ImageExport: Sendable {
    private static let maximumDepth = 8

    let store: ChunkStore
    let image: ImageReference
    /// Whether the image's registry is configured on this node.
    let isKnown: Bool
    let platforms: [Platform]
    let includesPrivate: Bool
    let isIncomplete: Bool
    /// Nil unless the image's registry is hosted.
    let hosted: HostedContent?

    func add(to plan: inout ExportPlan) async throws {
        let repository = image.repository
        if let hosted {
            let group = HostedGroup(repository)
            await hosted.replicator.catchUp(on: group)
            let target = image.tag.flatMap { tag in
                hosted.hosted.read { $0.target(ofTag: tag.text, in: group.description) }
            }
            if let digest = image.digest ?? target { await hosted.fetchParts(ofManifest: digest, in: group) }
        }
        var root: Reference?
        var tag: Reference?
        if let digest = image.digest {
            root = try await link(digest)
        } else if let name = image.tag {
            tag = try await store.reference(repository.referenceName(of: name))
            if let tag {
                // If the manifest's digest link is missing, derive it from the tag.
                root = try await link(tag.digest) ?? renamed(tag, repository.referenceName(of: tag.digest))
            }
        }
        guard let root, try await store.holding(root.digest) != nil else {
            return plan.refuse("\(image) is not cached (check the name): \(remedy())")
        }
        guard root.access == .public || tag?.access == .public || includesPrivate else {
            return plan.refuse("\(image) is private: use --include-private to export it")
        }
        guard let location = try await add(root, depth: 0, to: &plan) else { return }
        if let tag { plan.add(tag, location: location) }
        for name in Tag.companions(of: root.digest) {
            guard let companion = try await store.reference(repository.referenceName(of: name)) else {
                continue
            }
            try await add(attachment: companion, depth: 0, after: location, to: &plan)
        }
    }

    /// Returns the remedy for content that is not cached.
    /// - Parameter ofPart: whether the missing content is a part of the image, which may belong to a platform
    ///   that was not specified.
    private func remedy(ofPart: Bool = false) -> String {
        guard isKnown else { return "\(RegistryDirectoryError.unknown(image.repository.registry))" }
        if hosted != nil { return "start the nodes that store it, or push or restore it" }
        let wanted = platforms.map { "--platform \($0) " }.joined()
        return "edgenode warm \(wanted.isEmpty && ofPart ? "--all-platforms " : wanted)\(image)"
    }

    private func link(_ digest: Digest) async throws -> Reference? {
        guard let found = try await store.reference(image.repository.referenceName(of: digest)),
            try await store.holding(digest) != nil
        else { return nil }
        return found
    }

    private func renamed(_ reference: Reference, _ name: ReferenceName) -> Reference {
        var other = reference
        other.name = name
        return other
    }

    /// Adds a manifest after the objects that it lists.
    /// - Returns: the manifest's stage, or nil if it cannot be exported in full.
    private func add(_ root: Reference, depth: Int, to plan: inout ExportPlan) async throws -> Int? {
        guard depth <= Self.maximumDepth, let object = try await store.object(root.digest),
            let manifest = try? Manifest(parsing: try await object.wholeBytes(atMost: Manifest.limit))
        else {
            plan.refuse("\(image): \(root.digest) is not a valid manifest")
            return nil
        }
        await hosted?.fetchParts(ofManifest: root.digest, in: HostedGroup(image.repository))
        var location = ExportPlan.ExportStage.manifest
        let chosen = try await chosen(manifest, to: &plan)
        for child in chosen {
            guard let link = try await link(child.digest) else {
                if let location = child.urls.first {
                    plan.note(
                        "\(image): layer \(child.digest) is omitted: clients fetch it from \(location)")
                } else if !isIncomplete {
                    plan.refuse("\(image): \(words(for: child)) is not cached: \(remedy(ofPart: true))")
                }
                continue
            }
            guard link.access == .public || includesPrivate else {
                plan.refuse("\(image): \(words(for: child)) is private: use --include-private to export it")
                continue
            }
            if MediaType.isManifest(child.mediaType) {
                if let below = try await add(link, depth: depth + 1, to: &plan) {
                    location = max(location, below + 1)
                }
            } else {
                plan.add(link, location: ExportPlan.ExportStage.blob)
                plan.layers[child.digest] = .init(
                    descriptor: child, manifest: manifest, repository: image.repository)
            }
        }
        location = max(location, try await addAttestations(of: chosen, in: manifest, depth: depth, to: &plan))
        plan.add(root, location: location)
        try await addReferrers(of: root.digest, depth: depth, location: location, to: &plan)
        for child in manifest.children {
            var part = root
            part.name = image.repository.partName(of: child.digest)
            plan.add(part, location: location)
        }
        return location
    }

    /// Adds an index's attestations for the images that were selected by platform, if they are fully cached.
    /// - Returns: the lowest stage that puts the index after them.
    private func addAttestations(
        of chosen: [Descriptor], in index: Manifest, depth: Int, to plan: inout ExportPlan
    ) async throws -> Int {
        var location = ExportPlan.ExportStage.manifest
        let names = Set(chosen.map { "\($0.digest)" })
        for entry in index.manifests
        where !platforms.isEmpty && entry.attestedDigest.map(names.contains) ?? false {
            guard let link = try await link(entry.digest), link.access == .public || includesPrivate else {
                continue
            }
            var trial = plan
            guard let below = try await add(link, depth: depth + 1, to: &trial),
                trial.refused.count == plan.refused.count
            else { continue }
            plan = trial
            location = max(location, below + 1)
        }
        return location
    }

    /// Adds the fully cached referrers, such as signatures. Referrers that exist only upstream are not known
    /// here.
    private func addReferrers(
        of subject: Digest, depth: Int, location: Int, to plan: inout ExportPlan
    ) async throws {
        for name in try await store.references(prefix: image.repository.subjectPrefix(subject)) {
            try await add(attachment: name, depth: depth, after: location, to: &plan)
        }
    }

    /// Adds the manifest that `name` points to, and then the name, if the manifest is fully cached.
    private func add(attachment name: Reference, depth: Int, after location: Int, to plan: inout ExportPlan)
        async throws
    {
        guard let referrer = try await link(name.digest), referrer.access == .public || includesPrivate else {
            return
        }
        var trial = plan
        let whole = try await add(referrer, depth: depth + 1, to: &trial)
        guard let whole, trial.refused.count == plan.refused.count else {
            return plan.note("\(image): referrer \(referrer.digest) is not fully cached and is omitted")
        }
        plan = trial
        plan.add(name, location: max(whole, location + 1))
    }

    /// Returns the children of a manifest that are to be exported.
    private func chosen(_ manifest: Manifest, to plan: inout ExportPlan) async throws -> [Descriptor] {
        guard !manifest.manifests.isEmpty else { return manifest.children }
        if !platforms.isEmpty {
            var found: Set<Digest> = []
            for platform in platforms {
                let choice = platform.choice(of: manifest.manifests)
                if choice.isEmpty { plan.refuse("\(image): no manifest for platform \(platform)") }
                found.formUnion(choice.map(\.digest))
            }
            return manifest.manifests.filter { found.contains($0.digest) }
        }
        var cached: [Descriptor] = []
        for entry in manifest.manifests {
            if try await link(entry.digest) != nil {
                cached.append(entry)
            } else {
                plan.note("\(image): \(words(for: entry)) is not cached and is omitted")
            }
        }
        if cached.isEmpty, !isIncomplete {
            plan.refuse("\(image): no manifest in its index is cached (\(manifest.manifests.count) listed)")
        }
        return cached
    }

    private func words(for descriptor: Descriptor) -> String {
        "\(descriptor.digest)" + (descriptor.platform.map { " (\($0))" } ?? "")
    }
}
