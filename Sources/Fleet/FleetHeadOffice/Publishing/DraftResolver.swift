import ChunkStore
import FleetModel
import OCI
import Prefetch
import PullThrough
import Routing
import Support
import Workloads

/// Resolves the tags of a draft to digests, and looks up its module files.
struct DraftResolver {
    private static let failureLimit = 20

    /// For the operator.
    private(set) var notes: [String] = []
    /// The images whose tags their registries no longer have, and that keep the digest of an earlier revision.
    private(set) var deletedTags: [String] = []
    /// Why the draft's names were refused, by name.
    private(set) var refusals: [String: String] = [:]

    /// The notes about imports that stand in for names whose registry is unreachable.
    private(set) var outages: [String] = []

    /// Asks the registries.
    private let prefetcher: Prefetcher
    /// Finds imports, as for a client. Nil if they do not stand in for a registry that fails.
    private let fallback: Prefetcher?
    private let earlier: [(image: Rollout.Image, revision: Int)]
    private var failures: [String] = []
    /// By the name that was resolved.
    private var images: [String: Rollout.Image] = [:]

    /// - Parameters:
    ///   - earlier: the revisions that the head office holds, in the order in which their digests are reused.
    ///   - isStrict: whether an imported tag fails too while its registry refuses it or is unreachable.
    init(_ prefetcher: Prefetcher, after earlier: [Rollout] = [], isStrict: Bool = false) {
        var asking = prefetcher
        asking.content = CurrentContent(prefetcher.content, remedy: "name a digest, which works offline")
        fallback = isStrict ? nil : prefetcher
        self.prefetcher = asking
        self.earlier = earlier.flatMap { old in old.content.images.map { ($0, old.revision) } }
    }

    mutating func resolve(_ draft: RolloutDraft) async throws -> Rollout.Content {
        // An entry can select many tags.
        for entry in draft.images
        where failures.count < Self.failureLimit && images.count <= Rollout.imageLimit {
            do { try await add(entry) } catch {
                try Task.checkCancellation()
                if let failure = error as? ContentFailure,
                    failure.kind == .denied || failure.kind == .unauthorized
                {
                    refusals[entry.name] = "\(entry.name): \(failure)"
                }
                failures.append((entry.location.map { "\($0): " } ?? "") + "\(entry.name): \(error)")
            }
        }
        var content = Rollout.Content()
        for name in Set(draft.files).sorted() where failures.count < Self.failureLimit {
            guard let file = try await prefetcher.store.peekReference(ReferenceName(name)) else {
                failures.append("\(name) is not in the store; raise store.capacity and try again")
                continue
            }
            content.files.append(
                Rollout.File(name: name, size: file.size, h1: file.h1, isPrivate: file.access != .public))
        }
        guard failures.isEmpty else { throw CommandFailure(.incomplete, failures.joined(separator: "\n")) }
        // A tag with and without its digest is one image.
        let unique = Dictionary(images.values.map { ($0.text, $0) }) {
            $0.adding(platforms: $1.platforms ?? [])
        }
        content.images = unique.values.sorted { $0.text < $1.text }
        content.settings = draft.settings
        guard content != Rollout.Content() else {
            throw CommandFailure(.usage, "the sources name no image or module")
        }
        return content
    }

    private mutating func add(_ entry: RolloutDraft.Image) async throws {
        let platforms = try (entry.platforms ?? []).map { text in
            guard let platform = Platform(parsing: text) else {
                throw ContentFailure(.invalid, "\(QuotedText(text)) is not a platform, such as linux/arm64")
            }
            return platform
        }
        for named in try await select(entry.name) {
            var image = images["\(named)"]
            if image == nil { image = try await resolve(named) }
            guard let image else { continue }
            try await require(platforms, of: image)
            images["\(named)"] = image.adding(platforms: platforms.map(\.description))
        }
    }

    private mutating func select(_ name: String) async throws -> [ImageReference] {
        guard let selector = try TagSelector(name) else {
            return [try prefetcher.directory.image(parsing: name)]
        }
        var selected: [ImageReference]
        do { selected = try await prefetcher.images(selectedBy: name) } catch let failure as ContentFailure
            where failure.kind == .notFound
        {
            let repository = try prefetcher.directory.image(parsing: selector.repository).repository
            let held = reusable(in: repository)
            let matching = Set(selector.select(from: held.compactMap(\.image.tag)).map(\.text))
            let source = held.first { matching.contains($0.image.tag ?? "") }?.revision
            let tags = held.filter { $0.revision == source }.compactMap(\.image.tag)
            selected = selector.select(from: tags).map { ImageReference(repository, tag: $0, digest: nil) }
            guard !selected.isEmpty else { throw failure }
        } catch let failure as ContentFailure where failure.kind == .unavailable {
            guard let cached = try? await fallback?.images(selectedBy: name) else { throw failure }
            for image in cached where try await !isImported(image) { throw failure }
            selected = cached
            noteImport(for: "the list of tags of \(selector.repository)", after: failure)
        }
        notes.append(TagSelector.note(name, chose: selected))
        return selected
    }

    private mutating func resolve(_ named: ImageReference) async throws -> Rollout.Image? {
        let found: ImageReference
        do { found = try await prefetcher.resolve(named, revalidates: true) } catch let failure
            as ContentFailure
        {
            guard let imported = try await importedImage(named, after: failure) else {
                return try reuse(named, after: failure)
            }
            found = imported
        }
        if named.digest == nil, !isHosted(named),
            try await prefetcher.store.isPinned(ReferenceName(prefetcher.pin(of: named)))
        {
            notes.append(
                "\(named) is pinned on this node, so it does not follow its registry; see edgenode pins")
        }
        guard let digest = found.digest else { return nil }
        let link = try await prefetcher.store.peekReference(ReferenceName(prefetcher.pin(of: found)))
        return Rollout.Image(
            found.repository, tag: found.tag, digest: digest, isPrivate: link?.access != .public)
    }

    /// Returns the import that stands in for a tag. A cached build never does, because the tag may have moved.
    private mutating func importedImage(_ named: ImageReference, after failure: ContentFailure) async throws
        -> ImageReference?
    {
        guard failure.kind == .unavailable, named.digest == nil,
            let found = try? await fallback?.resolve(named, revalidates: false)
        else { return nil }
        // A parent's import is known only from its warning.
        if !failure.description.contains(NamePuller.importNotice), try await !isImported(found) { return nil }
        noteImport(for: "\(named)", after: failure)
        return found
    }

    /// Returns whether the image's tag is an import, with the image's digest if it has one.
    private func isImported(_ image: ImageReference) async throws -> Bool {
        guard let name = try prefetcher.tagNames(of: [image]).first,
            let tag = try await prefetcher.store.peekReference(ReferenceName(name))
        else { return false }
        return tag.isImported && tag.digest == image.digest ?? tag.digest
    }

    private mutating func noteImport(for name: String, after failure: ContentFailure) {
        let isRefused = failure.description.contains(NamePuller.importNotice)
        let note =
            "\(name)\(RolloutChange.outdatedNotice): \(isRefused ? "" : NamePuller.importNotice)\(failure)"
        notes.append(note)
        if !isRefused { outages.append(note) }
    }

    /// Returns the image of an earlier revision if the registry says that the tag does not exist.
    /// - Throws: after any other failure, because the tag may have moved.
    private mutating func reuse(_ named: ImageReference, after failure: ContentFailure) throws
        -> Rollout.Image
    {
        guard named.digest == nil, case .tag(let tag) = named.manifest,
            let held = reusable(in: named.repository).first(where: { $0.image.tag == tag.text })
        else { throw failure }
        var image = held.image
        guard failure.kind == .notFound else {
            throw ContentFailure(
                failure.kind,
                "\(failure); to keep the image of revision \(held.revision), name it \(image.text)")
        }
        image.platforms = nil
        deletedTags.append("\(named)")
        notes.append(
            "the registry no longer has \(named), so it keeps the digest of revision \(held.revision): \(image.digest)"
        )
        return image
    }

    /// A hosted tag is protected while a rollout has it, so only an operator's decision or a loss removes it.
    private func reusable(in repository: Repository) -> [(image: Rollout.Image, revision: Int)] {
        let name = "\(repository)"
        let held = earlier.filter { $0.image.repository == name }
        guard let reference = held.first?.image.reference, !isHosted(reference) else { return [] }
        return held
    }

    private func isHosted(_ image: ImageReference) -> Bool {
        (try? prefetcher.directory.canonical(image).upstream.hosted) != nil
    }

    /// Throws if no site could get the image for one of the platforms.
    private func require(_ platforms: [Platform], of image: Rollout.Image) async throws {
        guard !platforms.isEmpty, let reference = image.reference,
            let stored = try? await prefetcher.content.ensure(
                .manifest(reference.repository, reference.manifest)),
            let index = try? Manifest(parsing: stored.bytes), let missing = index.missing(platforms).first
        else { return }
        throw ContentFailure(
            .notFound, "it has no image for the platform \(missing); build one, or change platform:")
    }
}
