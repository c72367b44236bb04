import ChunkStore
import DeltaTransfer
import GoModule
import LayerDelta
import OCI
import Prefetch
import Support

/// Fetches the blobs and module files of a revision that are small, or have small deltas, and stores each on arrival.
package struct FilePack: Sendable {
    private struct Item: Sendable {
        let part: Prefetcher.Part
        let file: PackRequest.File
        let choice: DeltaChoice?
    }

    /// The number of entries that are being stored at a time.
    private static let concurrency = 8
    /// After this many entries in a row that cannot be stored, the rest would probably be discarded too.
    private static let failureLimit = 8

    /// The parts that are too large for a pack and have no base.
    package private(set) var largeParts: [Prefetcher.Part] = []
    private var items: [Item] = []

    private let list: PackList
    private let rollout: String
    private let link: PackLink
    private let prefetcher: Prefetcher
    private let deltas: DeltaService
    /// Keeps the entries without a body for the parts that are linked later.
    private let preloader: EntryPreloader
    private let fetched = Watched<[ReferenceName: Int64]>([:])
    private let failures = Watched(0)

    package init(
        for parts: [Prefetcher.Part], in list: PackList, of rollout: String, _ link: PackLink,
        _ prefetcher: Prefetcher,
        _ deltas: DeltaService
    ) async {
        self.list = list
        self.rollout = rollout
        self.link = link
        self.prefetcher = prefetcher
        self.deltas = deltas
        preloader = EntryPreloader(list, link, directory: prefetcher.directory)
        await add(parts)
    }

    /// The size of each part that has been fetched.
    package var fetchedParts: [ReferenceName: Int64] { fetched.value }

    /// Fetches what it can of the parts. The caller fetches the others, also after an error.
    package func fetch() async throws {
        for start in stride(from: 0, to: items.count, by: PackRequest.itemLimit) {
            try await fetch(batch: Array(items.dropFirst(start).prefix(PackRequest.itemLimit)))
        }
    }

    // MARK: the request

    private mutating func add(_ parts: [Prefetcher.Part]) async {
        var images: [Repository: Int] = [:]
        for position in list.content.images.indices.reversed() {
            guard let image = list.image(at: position),
                let stored = try? prefetcher.storedRepository(of: image)
            else { continue }
            images[stored] = position
        }
        let files = Dictionary(list.content.files.enumerated().map { ($1.name, $0) }) { first, _ in first }
        var chooser = deltas.makeChooser()
        var seen: Set<Digest> = []
        for part in parts where !Task.isCancelled {
            let resource: PackResource? =
                if let digest = part.digest {
                    RepositoryKey(part.name.text)?.value.flatMap { images[$0] }.map {
                        .blob(image: $0, digest)
                    }
                } else {
                    files[part.name.text].map(PackResource.moduleFile)
                }
            guard let resource, preloader.location(of: resource) != nil else { continue }
            if let digest = part.digest, part.isStored || !seen.insert(digest).inserted {
                items.append(Item(part: part, file: .init(resource: resource, form: .metadata), choice: nil))
                continue
            }
            let choice = await chooser.choice(for: part.name, digest: part.digest, size: part.size)
            let offer = choice.flatMap { Self.offer($0, images) }
            guard offer != nil || part.size <= PackEntry.bodyLimit else {
                largeParts.append(part)
                continue
            }
            let file = PackRequest.File(resource: resource, form: offer.map { .delta($0) } ?? .whole)
            items.append(Item(part: part, file: file, choice: choice))
        }
        // The parent works in this order, and the delta of a large layer takes long.
        items.sort { $0.part.size < $1.part.size }
    }

    /// Leaves out the bases in repositories that the revision does not name.
    private static func offer(_ choice: DeltaChoice, _ images: [Repository: Int]) -> PackRequest.Offer? {
        var offer = PackRequest.Offer(acceptsNone: choice.acceptsNone)
        offer.bases = choice.bases.compactMap { base in
            if let zip = base.zip { return .zip(version: zip.module.version.text, base.digest) }
            return base.repository.flatMap { images[$0] }.map { .layer(image: $0, base.digest) }
        }
        // The request for a single delta can name any repository.
        guard offer.bases.count == choice.bases.count else { return nil }
        offer.candidates = choice.otherLayers.compactMap { layer in
            images[layer.repository].map {
                .init(image: $0, prefix: layer.prefix, isRelated: layer.isRelated)
            }
        }
        return offer == PackRequest.Offer() ? nil : offer
    }

    // MARK: the response

    private func fetch(batch: [Item]) async throws {
        var waiting = Dictionary(batch.map { ($0.file.resource, $0) }) { first, _ in first }
        let request = PackRequest(
            rollout: rollout, listID: list.id, items: .files(batch.map(\.file)),
            deltaFormat: DeltaFormat.newest.rawValue, isMetered: deltas.isMetered)
        let failure: (any Error)? = await withTaskGroup(of: Void.self) { group in
            var running = 0
            do {
                try await PackDownload(parent: link.parent, pool: link.pool).run(request, priority: .ahead) {
                    frame in
                    guard failures.value < Self.failureLimit else {
                        throw ContentFailure(.unavailable, "this node fails to store its entries")
                    }
                    guard case .entry(let entry) = frame,
                        let item = waiting.removeValue(forKey: entry.resource)
                    else { return }
                    if running < Self.concurrency { running += 1 } else { await group.next() }
                    group.addTask { await store(entry, item) }
                }
                return nil
            } catch {
                // The entries that have arrived are still stored.
                return error
            }
        }
        if let failure { throw failure }
    }

    private func store(_ entry: PackEntry, _ item: Item) async {
        switch entry.kind {
        case .notFound: return
        case .metadata:
            preloader.add(entry)
            return
        case .whole(let reason):
            guard preloader.add(entry) else { return }
            if let choice = item.choice { deltas.countWhole(choice, reason: reason) }
        case .delta(let digest, let size):
            guard let choice = item.choice, size == item.part.size else { return }
            let isUsed = preloader.add(entry) { [deltas] write in
                try await deltas.apply(
                    entry.body, choice, target: digest, isPublic: entry.isPublic, write: write)
            }
            guard isUsed else { return }
        }
        defer { preloader.remove(entry.resource) }
        // A partial download would resume with a range request, which only the parent answers.
        if let digest = item.part.digest { await prefetcher.store.dropParked(digest) }
        do {
            try await deltas.bypassing(item.part.name) { try await prefetcher.fetch([item.part]) }
            fetched.update { $0[item.part.name] = item.part.size }
            failures.update { $0 = 0 }
        } catch {
            // The caller repeats a failed fetch, and reports it.
            failures.update { $0 += 1 }
        }
    }
}
