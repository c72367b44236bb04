import ChunkStore
import HostedLog
import OCI
import RegistryCore
import Replication
import Routing
import Support

/// Adds all parts of one image to an export plan.
struct ImageExport: Sendable {
    /// A stored manifest with the blobs to export.
    private struct Part {
        let node: ImageGraph.Node
        let link: Reference
        let manifest: Manifest
        var blobs: [(descriptor: Descriptor, link: Reference)] = []
        /// The names of its attachments.
        var attachments: [Reference] = []
    }

    let store: ChunkStore
    let image: ImageReference
    /// Whether the image's registry is configured on this node.
    let isKnown: Bool
    let platforms: [Platform]
    /// The platforms that a compose file names. If there are any, the image must have only these.
    let namedPlatforms: [Platform]
    let includesPrivate: Bool
    let isIncomplete: Bool
    /// Nil unless the image's registry is hosted.
    let hosted: ReplicatedContent?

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
        add(try await collect(root, &plan), tag: tag, to: &plan)
    }

    /// Returns the remedy for content that is not cached.
    /// - Parameter ofPart: whether the missing content is a part of the image, which may belong to a platform
    ///   that was not specified.
    private func remedy(ofPart: Bool = false) -> String {
        guard isKnown else { return "\(RegistryDirectoryError.unknown(image.repository.registry))" }
        if hosted != nil { return "start the nodes that store it, or push or restore it" }
        let wanted = (platforms.isEmpty ? namedPlatforms : platforms).map { "--platform \($0) " }.joined()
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

    /// Returns the manifests of the image and of its fully cached attachments, and refuses the plan if the image
    /// itself cannot be exported.
    private func collect(_ root: Reference, _ plan: inout ExportPlan) async throws -> [Part] {
        var graph = ImageGraph([root.digest], platforms: platforms)
        var (parts, omitted) = ([Part](), Set<Digest?>())
        while let node = graph.next() {
            // `check` has reported the entries that are missing or private.
            guard !node.isBlob, let link = node.parent == nil ? root : try await link(node.digest),
                node.parent == nil || link.access == .public || includesPrivate
            else { continue }
            var problems = ["\(node.digest) is not a valid manifest"]
            if let object = try await store.object(node.digest),
                let manifest = try? await object.parsedManifest()
            {
                await hosted?.fetchParts(ofManifest: node.digest, in: HostedGroup(image.repository))
                var part = Part(node: node, link: link, manifest: manifest)
                problems = try await check(&part, blobs: graph.add(manifest, for: node), &plan)
                if problems.isEmpty {
                    part.attachments = try await store.attachments(of: node.digest, in: image.repository)
                    graph.attach(part.attachments.map(\.digest), to: node.digest)
                }
                parts.append(part)
            }
            if let attachment = node.attachment, !problems.isEmpty {
                omitted.insert(attachment)
                plan.note("\(image): referrer \(attachment) is not fully cached and is omitted")
            } else {
                for problem in problems { plan.refuse("\(image): \(problem)") }
            }
        }
        return parts.filter { !omitted.contains($0.node.attachment) }
    }

    /// Looks up what a manifest lists, adds its blobs to `part`, and returns the reasons not to export it.
    private func check(_ part: inout Part, blobs: [Descriptor], _ plan: inout ExportPlan) async throws
        -> [String]
    {
        let platforms = part.node.isAttachment ? [] : platforms
        let required = part.node.isAttachment || namedPlatforms.isEmpty ? platforms : namedPlatforms
        let requiredEntries = required.isEmpty ? [] : part.manifest.entries(for: required).map(\.digest)
        var problems = part.manifest.missing(required).map { "no manifest for platform \($0)" }
        let entries = part.manifest.entries(for: platforms)
        var skipped = 0
        for (index, child) in (entries + blobs).enumerated() {
            let isEntry = index < entries.count
            let isAttestation = isEntry && child.attestedDigest != nil
            guard let link = try await link(child.digest) else {
                if isEntry, platforms.isEmpty,
                    isIncomplete || isAttestation || !requiredEntries.contains(child.digest)
                {
                    skipped += 1
                    plan.note("\(image): \(label(for: child)) is not cached and is omitted")
                } else if let location = child.urls.first {
                    plan.note("\(image): layer \(child.digest) is omitted: clients fetch it from \(location)")
                } else if !isIncomplete, !isAttestation {
                    problems.append("\(label(for: child)) is not cached: \(remedy(ofPart: true))")
                }
                continue
            }
            if link.access != .public, !includesPrivate {
                if isAttestation { continue }
                problems.append("\(label(for: child)) is private: use --include-private to export it")
            } else if !isEntry || !MediaType.isManifest(child.mediaType) {
                part.blobs.append((child, link))
            }
        }
        if skipped > 0, skipped == entries.count, !isIncomplete {
            problems.append("no manifest in its index is cached (\(skipped) listed)")
        }
        return problems
    }

    /// Adds each manifest after the objects that it lists, and each attachment after its subject.
    private func add(_ parts: [Part], tag: Reference?, to plan: inout ExportPlan) {
        let manifests = Dictionary(parts.map { ($0.link.digest, $0.manifest) }) { first, _ in first }
        guard let heights = ImageGraph.heights(of: manifests) else {
            return plan.refuse("\(image): its indexes are nested too deeply")
        }
        for part in parts {
            let location = ExportPlan.ExportStage.manifest + heights[part.link.digest, default: 0]
            for (blob, link) in part.blobs {
                plan.add(link, location: ExportPlan.ExportStage.blob)
                plan.layers[blob.digest] = .init(
                    descriptor: blob, manifest: part.manifest, repository: image.repository)
            }
            plan.add(part.link, location: location)
            if let tag, part.node.parent == nil { plan.add(tag, location: location) }
            for child in part.manifest.children {
                plan.add(renamed(part.link, image.repository.partName(of: child.digest)), location: location)
            }
            for name in part.attachments where manifests[name.digest] != nil {
                plan.add(name, location: location + 1)
            }
        }
    }

    private func label(for descriptor: Descriptor) -> String {
        "\(descriptor.digest)" + (descriptor.platform.map { " (\($0))" } ?? "")
    }
}
