import ChunkStore
import OCI
import PullThrough
import Support

import struct FoundationEssentials.Date

/// Imports the images of an OCI image layout (OCI image specification 1.1, "Image Layout"). Blobs are
/// imported before the manifests that list them.
struct OCILayoutImport: Sendable {
    private static let maximumParts = 100_000

    let tree: any SourceTree
    let name: String?
    let access: Visibility
    let images: ImageImporter
    let now: Date
    let tally: ImportCounters

    func run() async throws {
        let tree = tree
        let index = try await FileBytes.onThread { () throws -> Manifest in
            guard let bytes = try tree.bytes("index.json", limit: Manifest.limit) else {
                throw SourceError("the OCI image layout has no index.json")
            }
            do { return try Manifest(parsing: bytes) } catch { throw SourceError("index.json: \(error)") }
        }
        let names = ImportedImageNames(
            given: name, count: index.manifests.count, registries: images.registries)
        var plans: [Plan] = []
        for root in index.manifests {
            do {
                let image = try names.name(
                    full: root.annotations[ImportedImageNames.fullName],
                    ref: root.annotations[ImportedImageNames.refName],
                    shown: "\(root.digest)")
                plans.append(try await FileBytes.onThread { try self.plan(root, as: image) })
            } catch let refusal as ImageImportError {
                tally.refuse("\(refusal)")
            }
        }
        tally.begin("an OCI image layout", total: plans.reduce(0) { $0 + $1.parts.count })
        for plan in plans { try await importImage(plan) }
    }

    /// The parts of an image, in import order.
    private struct Plan: Sendable {
        struct Part: Sendable {
            var descriptor: Descriptor
            /// The descriptors that the part lists, if it is a manifest.
            var children: [Descriptor]
            /// The part's subject, if it is a manifest that has one.
            var subject: Descriptor?
            var isManifest: Bool
        }

        let image: ImageReference
        var parts: [Part] = []
        var missing: [String] = []
        /// The index entries that are absent, which is normal for a layout with only some platforms.
        var skipped: [Descriptor] = []
    }

    private static func path(_ digest: Digest) -> String {
        "blobs/\(digest.algorithm.rawValue)/\(digest.hex)"
    }

    /// Reads the manifests of an image. Blocks.
    private func plan(_ root: Descriptor, as image: ImageReference) throws -> Plan {
        var plan = Plan(image: image)
        guard try tree.file(Self.path(root.digest)) != nil else {
            throw ImageImportError("\(image): the layout is missing its manifest \(root.digest)")
        }
        try collect(root, into: &plan)
        guard plan.missing.isEmpty else {
            throw ImageImportError(
                "\(image): the layout is missing \(plan.missing.prefix(5).joined(separator: ", "))"
                    + (plan.missing.count > 5 ? " and \(plan.missing.count - 5) more" : ""))
        }
        return plan
    }

    private func collect(_ root: Descriptor, into plan: inout Plan) throws {
        var (graph, blobs) = (ImageGraph([root.digest]), [Descriptor]())
        var (manifests, parts) = ([Digest: Manifest](), [Plan.Part]())
        while let node = graph.next(), graph.digests.count <= Self.maximumParts {
            let descriptor = node.entry ?? root
            if try tree.file(Self.path(node.digest)) == nil {
                plan.skipped.append(descriptor)
            } else if !MediaType.isManifest(descriptor.mediaType) {
                blobs.append(descriptor)
            } else if try isPresent(descriptor, &plan) {
                let manifest = try manifest(descriptor, of: plan.image)
                manifests[node.digest] = manifest
                blobs += graph.add(manifest, for: node)
                parts.append(
                    .init(
                        descriptor: descriptor, children: manifest.children, subject: manifest.subject,
                        isManifest: true))
            }
        }
        guard graph.digests.count <= Self.maximumParts, let heights = ImageGraph.heights(of: manifests) else {
            throw ImageImportError(
                "\(plan.image): the image has too many manifests and layers, or its indexes are nested too deeply"
            )
        }
        // A layout may omit any platforms, at any depth, but must have more than indexes.
        if blobs.isEmpty, manifests.values.allSatisfy({ !$0.manifests.isEmpty }) {
            plan.missing = ["every manifest of its index"]
        }
        var seen = Set(manifests.keys)
        for blob in blobs where try seen.insert(blob.digest).inserted && isPresent(blob, &plan) {
            plan.parts.append(.init(descriptor: blob, children: [], isManifest: false))
        }
        plan.parts += parts.sorted {
            heights[$0.descriptor.digest, default: 0] < heights[$1.descriptor.digest, default: 0]
        }
    }

    /// Checks the size of a file, or records that it is missing.
    private func isPresent(_ descriptor: Descriptor, _ plan: inout Plan) throws -> Bool {
        guard let slice = try tree.file(Self.path(descriptor.digest)) else {
            // Clients fetch foreign layers from their own URLs.
            if !descriptor.isForeign { plan.missing.append("\(descriptor.digest)") }
            return false
        }
        guard slice.count == descriptor.size else {
            throw ImageImportError(
                "\(plan.image): \(descriptor.digest) has \(slice.count) bytes in the layout, but its manifest specifies "
                    + "\(descriptor.size)")
        }
        return true
    }

    private func manifest(_ descriptor: Descriptor, of image: ImageReference) throws -> Manifest {
        let bytes = try tree.bytes(Self.path(descriptor.digest), limit: Manifest.limit) ?? []
        guard Digest(descriptor.digest.algorithm, of: bytes) == descriptor.digest else {
            throw ImageImportError("\(image): \(descriptor.digest) is corrupt: digest mismatch")
        }
        do { return try Manifest(parsing: bytes) } catch {
            throw ImageImportError("\(image): \(descriptor.digest): \(error)")
        }
    }

    private func importImage(_ plan: Plan) async throws {
        for child in plan.skipped {
            tally.note(
                "\(plan.image): skipped \(child.platform.map { "\($0)" } ?? "\(child.digest)"), which the image lists but the imported files do not contain"
            )
        }
        var parts: Set<Digest> = []
        for (index, part) in plan.parts.enumerated() {
            try Task.checkCancellation()
            let isRoot = index == plan.parts.count - 1
            var references = [
                reference(
                    plan.image.repository.referenceName(of: part.descriptor.digest), part.descriptor,
                    part.isManifest)
            ]
            for child in part.children where parts.insert(child.digest).inserted {
                references.append(
                    reference(plan.image.repository.partName(of: child.digest), part.descriptor, true))
            }
            if let subject = part.subject {
                let name = plan.image.repository.subjectName(
                    of: part.descriptor.digest, subject: subject.digest)
                references.append(reference(name, part.descriptor, true))
            }
            if isRoot, let tag = plan.image.tag {
                var mutable = reference(plan.image.repository.referenceName(of: tag), part.descriptor, true)
                mutable.verified = .notApplicable
                references.append(mutable)
            }
            do {
                try await importPart(part.descriptor, references)
            } catch StoreError.digestMismatch(let expected, let found) {
                tally.refuse("\(plan.image): \(expected) is corrupt: its content has the digest \(found)")
                return
            } catch let refusal as ImageImportError {
                tally.refuse("\(refusal)")
                return
            }
            tally.finished()
        }
    }

    private func importPart(_ descriptor: Descriptor, _ references: [Reference]) async throws {
        let tree = tree
        let isCached = try await images.store.holding(descriptor.digest) != nil
        let slice =
            isCached ? nil : try await FileBytes.onThread { try tree.file(Self.path(descriptor.digest)) }
        try await images.importBlob(descriptor.digest, from: slice, references: references)
        slice == nil ? tally.cached() : tally.stored(descriptor.size)
    }

    private func reference(_ name: ReferenceName, _ target: Descriptor, _ isManifest: Bool) -> Reference {
        Reference(
            name: name, digest: target.digest, size: target.size, learned: now, checked: now,
            origin: .imported,
            contentType: isManifest ? target.mediaType : MediaType.octets, verified: .verified, access: access
        )
    }
}
