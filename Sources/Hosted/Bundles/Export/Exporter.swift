import ChunkStore
import DeltaTransfer
import GoModule
import GoProxyCore
import Gossip
import HostedLog
import OCI
import PullThrough
import Replication
import Routing
import Support

/// Creates bundles from the content of a store (docs/hosting/backup.md).
package struct Exporter: Sendable {
    package let store: ChunkStore
    package let sums: SumDBs
    /// The node's registries, whose aliases and rewrite rules apply.
    package let registries: RegistryDirectory
    let deltas: DeltaService

    /// The manifest of a bundle, with the deltas that it lists.
    package struct Contents: Sendable {
        let manifest: BundleManifest
        var deltas: [Digest: StoredObject] = [:]
    }

    package init(store: ChunkStore, sums: SumDBs, registries: RegistryDirectory, deltas: DeltaService) {
        self.deltas = deltas
        self.store = store
        self.sums = sums
        self.registries = registries
    }

    /// Looks up all requested content and the records that verify it.
    /// - Parameter hosted: fetches the hosted content that only peers store.
    /// - Throws: `CommandFailure` for an invalid name, or the store's errors.
    package func plan(_ request: ExportRequest, hosted: ReplicatedContent? = nil) async throws -> (
        summary: ExportSummary, contents: Contents
    ) {
        try await StoreUse.unrecorded { try await finish(collect(request, hosted: hosted), request) }
    }

    private func collect(_ request: ExportRequest, hosted: ReplicatedContent?) async throws -> ExportPlan {
        var plan = ExportPlan()
        var modules = try request.modules.map(Self.module)
        var modFiles = try request.modFiles.map(Self.module)
        for group in (modules + modFiles).map({ HostedGroup($0) })
        where hosted?.tables.modules(of: group) != nil {
            do { try await hosted?.fetchModule(group) } catch { plan.note("\(error)") }
        }
        for text in request.withDependencies ?? [] {
            let found = try await ModuleDependencies(
                of: try Self.module(text), in: store, hosted: hosted, includesPrivate: request.includesPrivate
            )
            (modules, modFiles) = (modules + found.whole, modFiles + found.modFiles)
            guard let first = found.missing.first else { continue }
            plan.note(
                "\(text) cannot be built from this bundle alone: \(first)\(found.missing.count > 1 ? " and \(found.missing.count - 1) more dependencies are" : " is") "
                    + "private or not cached; run edgenode warm \(text), or use --include-private")
        }
        for module in modules {
            try await add(module, [.mod, .zip], optional: [.info], request, to: &plan)
        }
        for module in modFiles { try await add(module, [.mod], optional: [], request, to: &plan) }
        for name in await sums.names(proving: modules + modFiles) {
            if let reference = try await store.reference(name) {
                plan.add(reference, location: ExportPlan.ExportStage.proof)
            }
        }
        let platforms = try request.platforms.map(Self.platform)
        for text in request.images {
            let image: ImageReference
            do {
                let written = try registries.image(parsing: text)
                image = try await named(written) ?? written
            } catch let error as StoreError {
                throw error
            } catch {
                throw CommandFailure(.usage, "\(text): \(error)")
            }
            let named = try (request.namedPlatforms?[text] ?? []).map(Self.platform)
            let images = ImageExport(
                store: store, image: image, isKnown: registries.upstream(image.repository.registry) != nil,
                platforms: platforms.isEmpty ? [] : platforms + named, namedPlatforms: named,
                includesPrivate: request.includesPrivate,
                isIncomplete: request.isIncomplete,
                hosted: hosted?.tables.registry(of: HostedGroup(image.repository)) == nil ? nil : hosted)
            try await images.add(to: &plan)
        }
        if let name = request.rollout,
            let list = try await store.reference(ReferenceName(BundleManifest.rolloutPrefix + name))
        {
            plan.add(list, location: ExportPlan.ExportStage.smallFile)
        }
        if request.includesVulnDB == true {
            if let database = try await store.reference(ReferenceName(BundleManifest.databaseName)) {
                plan.add(database, location: ExportPlan.ExportStage.smallFile)
            } else {
                plan.refuse(
                    "this node has no vulnerability database; set vulndb.enabled, and see edgenode status")
            }
        }
        return plan
    }

    /// Returns the name under which pulls look up an image. Returns nil if only the name as written is
    /// cached, since that may already be the rewritten name.
    private func named(_ written: ImageReference) async throws -> ImageReference? {
        let stored = try registries.stored(written)
        guard stored != written, try await !isCached(stored), try await isCached(written) else {
            return stored
        }
        return nil
    }

    private func isCached(_ image: ImageReference) async throws -> Bool {
        let repository = image.repository
        let name =
            image.digest.map { repository.referenceName(of: $0) }
            ?? image.tag.map { repository.referenceName(of: $0) }
        guard let name else { return false }
        return try await store.reference(name) != nil
    }

    private func finish(
        _ plan: ExportPlan, _ request: ExportRequest
    ) async throws -> (ExportSummary, Contents) {
        var summary = ExportSummary()
        summary.refused = plan.refused
        summary.notes = plan.notes
        if summary.refused.isEmpty, plan.digests.isEmpty {
            summary.refused = ["none of the requested content is cached"]
        }
        guard summary.refused.isEmpty else { return (summary, Contents(manifest: try BundleManifest([]))) }
        var wanted = plan.digests
        for repository in Set(plan.layers.values.map(\.repository)) where request.usesDeltas == true {
            wanted.formUnion(await deltas.possibleBases(in: repository) + [Inventory.deltaFormat2])
        }
        var cached: Set<Digest> = []
        if let path = request.inventory {
            do {
                cached = try await FileBytes.onThread { [wanted] in try Self.listed(in: path, of: wanted) }
            } catch let error as SourceError {
                throw CommandFailure(.noInput, "--inventory \(error)")
            } catch let error as InventoryError {
                throw CommandFailure(.badData, "\(path): \(error)")
            }
        }
        var prepared: [Digest: StoredObject] = [:]
        if request.usesDeltas == true {
            prepared = try await prepareDeltas(plan, request, cached: cached, &summary)
        }
        let manifest = try plan.manifest(leavingOut: cached, deltas: prepared)
        for object in manifest.objects {
            if object.isAbsent {
                summary.leftOut += 1
                summary.leftOutBytes += object.size
            } else {
                summary.objects += 1
                summary.bytes += object.storedSize
            }
        }
        return (summary, Contents(manifest: manifest, deltas: prepared))
    }

    private func prepareDeltas(
        _ plan: ExportPlan, _ request: ExportRequest, cached: Set<Digest>, _ summary: inout ExportSummary
    ) async throws -> [Digest: StoredObject] {
        var (prepared, savings) = ([Digest: StoredObject](), Int64(0))
        for (digest, layer) in plan.layers where !cached.contains(digest) {
            try Task.checkCancellation()
            switch await deltas.prepare(
                layer.descriptor, of: layer.manifest, in: layer.repository,
                includesPrivate: request.includesPrivate, destination: cached,
                format: cached.contains(Inventory.deltaFormat2) ? .v2 : .v1)
            {
            case .success(let delta)?:
                prepared[digest] = delta.object
                savings += layer.descriptor.size - delta.object.size
            case .failure(let reason)? where reason != .small:
                summary.notes.append(
                    "\(layer.repository)@\(digest) is exported without a delta: \(reason.label)")
            default: break
            }
        }
        (summary.deltas, summary.deltaSavings) = (prepared.count, savings)
        return prepared
    }

    private static func platform(_ text: String) throws(CommandFailure) -> Platform {
        if let platform = Platform(parsing: text) { return platform }
        throw CommandFailure(.usage, "--platform \(text): expected os/architecture, such as linux/arm64")
    }

    private static func module(_ text: String) throws(CommandFailure) -> ModuleIdentity {
        guard let at = text.lastIndex(of: "@") else {
            throw CommandFailure(.usage, "\(text) has no version: expected module@version")
        }
        do {
            return ModuleIdentity(
                path: try ModulePath(String(text[..<at])), version: try ModuleVersion(text[at...].dropFirst())
            )
        } catch {
            throw CommandFailure(.usage, "\(text): \(error)")
        }
    }

    /// Reads an inventory and returns the wanted digests that it lists. Blocks.
    private static func listed(in path: String, of wanted: Set<Digest>) throws -> Set<Digest> {
        let file = try OpenFile.regular(path, shown: path)
        var reader = InventoryReader(wanted: wanted)
        var offset: Int64 = 0
        let size = file.byteCount
        while offset < size {
            let count = min(1 << 20, size - offset)
            try reader.receive(try file.bytes(at: offset, count: Int(count)))
            offset += count
        }
        try reader.finish()
        return reader.listed
    }

    private func add(
        _ module: ModuleIdentity, _ kinds: [ModuleFile.Kind], optional: [ModuleFile.Kind],
        _ request: ExportRequest,
        to plan: inout ExportPlan
    ) async throws {
        for kind in kinds + optional {
            guard let file = try? ModuleFile(module, kind) else { continue }
            guard let reference = try await store.reference(file.name),
                try await store.holding(reference.digest) != nil
            else {
                if !optional.contains(kind), !request.isIncomplete {
                    plan.refuse(
                        "\(file.name) is not cached: run edgenode warm \(module), or use --incomplete to export only the cached files"
                    )
                }
                continue
            }
            guard reference.access == .public || request.includesPrivate else {
                plan.refuse("\(file.name) is private: use --include-private to export it")
                continue
            }
            plan.add(
                reference,
                location: kind == .zip ? ExportPlan.ExportStage.zip : ExportPlan.ExportStage.smallFile)
            if let pin = PinnedSumName(of: file), let pinned = try await store.reference(pin.name) {
                plan.add(pinned, location: ExportPlan.ExportStage.proof)
            }
        }
    }

    /// Returns the signed bundle.
    package func bundle(_ contents: Contents, key: NodeKey) throws -> BundleBody {
        let bytes = try contents.manifest.encoded()
        let head = try BundleHead(
            version: contents.deltas.isEmpty ? 1 : 2, key: key.id.description, manifest: bytes
        ) { key.sign($0) }
        return BundleBody(head: head.bytes + bytes, contents: contents, store: store)
    }
}
