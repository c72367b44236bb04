import ChunkStore
import FeatureSettings
import Logging
import OCI
import Prefetch
import Problems
import StatusReport
import Support

import struct FoundationEssentials.Date

/// Fetches and pins the images that are in use, as `KeepPlan` decides (docs/images.md).
package actor ImageKeeper {
    /// The images of the configured sources, each with its named platforms, and why further ones may be missing.
    package typealias Listing = (images: [String: [Platform]], failure: String?)

    /// Nil while the feature is off.
    package nonisolated let status = Watched(NodeStatus.Keep?.none)
    /// The reference names of the kept digests and tags; nil until they are known.
    package nonisolated let namesInUse = Watched(Set<String>?.none)
    private let pins: ManagedPins
    private let file: StateFile
    private let logger: Logger
    private let clock: any MonotonicClock
    private let wallClock: @Sendable () -> Date
    private var plan: KeepPlan
    private var watcher: KubernetesWatcher?
    /// The platforms that compose files name, by the name of the image.
    private var namedPlatforms: [String: [Platform]] = [:]
    /// The images of each name whose optional parts have been fetched.
    private var completed: [String: [ImageReference]] = [:]
    /// The stored images whose optional parts are to be fetched next.
    private let incomplete = Watched([String: [ImageReference]]())

    private var unixTime: Int64 { Int64(wallClock().timeIntervalSince1970) }

    /// Blocks.
    package init(
        pins: ManagedPins, file: String, pauseImage: KeepPlan.PauseImage, logger: Logger,
        clock: any MonotonicClock = ContinuousClock(), wallClock: @escaping @Sendable () -> Date = { .now }
    ) {
        self.pins = pins
        self.file = StateFile(file)
        self.logger = logger
        self.clock = clock
        self.wallClock = wallClock
        plan = KeepPlan(pauseImage: pauseImage)
        do { plan.holds.entries = try self.file.read([String: KeptImages.Entry].self) ?? [:] } catch {
            logger.error(
                "failed to read \(file); images that are no longer in use are released early: \(error)")
        }
        // A client may request a tag before the sources have been read.
        pins.store.tagsInUse.replace(with: plan.holds.tags)
    }

    /// Runs until the task is cancelled.
    /// - Parameter list: returns the images that the configured sources name now.
    package func run(
        _ settings: KeepSettings, prefetcher: Prefetcher, pullSecrets: PullSecrets,
        list: @escaping @Sendable () async throws -> Listing
    ) async {
        plan.apply(settings)
        guard settings.isEnabled else {
            status.update { $0 = nil }
            logger.problems.set([], for: .keep)
            do { try await save(KeptImages()) } catch {
                logger.error("failed to release the images of [keep]: \(error)")
            }
            return
        }
        status.update { $0 = $0 ?? NodeStatus.Keep(inUse: nil, stored: 0, problems: [], imported: 0) }
        let watcher = settings.watchesKubernetes ? KubernetesWatcher(settings.kubernetes) : nil
        async let watching: Void? = watcher?.run()
        async let completing: Void = fetchOptionalParts(prefetcher)
        async let reading: Void = pullSecrets.run { await self.credentialsChanged() }
        self.watcher = watcher
        await pullSecrets.waitUntilRead()
        while !Task.isCancelled {
            let cluster = watcher?.state.value
            var listed: [String] = []
            var failure: String?
            do {
                (namedPlatforms, failure) = try await list()
                listed = namedPlatforms.keys.sorted()
            } catch { failure = "\(error)" }
            let due = plan.begin(listed: listed, failure: failure, cluster: cluster, at: clock.now)
            await update(due, prefetcher, problems: pullSecrets.problems)
            let images = cluster?.images
            let delay = plan.delay(at: clock.now)
            // A busy cluster causes at most one round per second.
            let minimum = watcher == nil ? delay : min(delay, .seconds(1))
            try? await clock.sleep(until: clock.now + minimum, tolerance: nil)
            _ = try? await watcher?.state.wait(within: delay, clock: clock) {
                $0.images != images || $0.isComplete != cluster?.isComplete || $0.wakeUps != cluster?.wakeUps
            }
        }
        _ = await (watching, completing, reading)
    }

    /// Takes effect in the next round.
    package func setPauseImage(_ image: KeepPlan.PauseImage) { plan.pauseImage = image }

    /// Makes all images due.
    package func credentialsChanged() {
        plan.hasNewCredentials = true
        watcher?.state.update { $0.wakeUps += 1 }
    }

    /// Returns whether an image of the repository is kept. Unlike `namesInUse`, this is known right after a restart.
    package func keeps(_ repository: Repository) -> Bool {
        plan.holds.entries.keys.contains { RepositoryKey($0)?.value == repository }
    }

    private func update(_ due: [String], _ prefetcher: Prefetcher, problems: [Problem]) async {
        completed = completed.filter { plan.names.contains($0.key) }
        // All images are pinned before any is downloaded, so that no download evicts another.
        var pinned: [(name: String, images: [ImageReference])] = []
        for name in due {
            do { pinned.append((name, try await pin(name, prefetcher))) } catch {
                if Task.isCancelled { return }
                fail(name, with: error)
            }
        }
        for (name, images) in pinned {
            do { try await fetch(images, of: name, prefetcher) } catch {
                if Task.isCancelled { return }
                fail(name, with: error)
            }
        }
        var problems = problems
        do { try await save(plan.remainingHolds(at: unixTime)) } catch {
            problems.append(Problem(.keepStateUnsaved, ["reason": "\(error)"]))
        }
        // A reload cancels the round, whose failures then say nothing about the images.
        if Task.isCancelled { return }
        problems += plan.problems(isDeleted: pins.store.tagsInUse.isDeleted)
        logger.problems.set(problems, for: .keep)
        status.update { [next = plan.status] in $0 = next }
    }

    private func fail(_ name: String, with error: any Error) {
        let problem = error as? Problem ?? Problem(.keepImageMissing, subject: name, ["reason": "\(error)"])
        plan.finish(name, failure: problem, at: clock.now)
    }

    private func pin(_ name: String, _ prefetcher: Prefetcher) async throws -> [ImageReference] {
        var resolved: [ImageReference] = []
        for image in try await prefetcher.images(selectedBy: name) {
            resolved.append(try await resolve(image, of: name, prefetcher))
        }
        var holds = plan.holds
        for image in resolved {
            let tags = try prefetcher.tagNames(of: [image])
            holds.add(try prefetcher.pin(of: image), tags: tags, for: name, at: unixTime)
        }
        try await save(holds)
        return resolved
    }

    private func resolve(_ image: ImageReference, of name: String, _ prefetcher: Prefetcher) async throws
        -> ImageReference
    {
        do {
            return try await prefetcher.resolve(image, revalidates: false)
        } catch let error as ContentFailure
            where watcher != nil && [.unauthorized, .denied].contains(error.kind)
        {
            // Without credentials the tag cannot be resolved, but a peer may have the digest that a pod runs.
            if let running = plan.names.filter({ $0.hasPrefix(name + "@") }).min(),
                let found = try? await prefetcher.resolve(
                    prefetcher.directory.image(parsing: running), revalidates: false)
            {
                return found
            }
            let registry = try prefetcher.storedRepository(of: image).registry
            let upstream = try prefetcher.directory.known(registry.text)
            if upstream.parents.isEmpty {
                throw Problem(.keepImageNeedsLogin, subject: name, ["reason": "\(error)"])
            }
            throw upstream.isDiscovered
                ? Problem(.keepImageRefused, subject: name, ["reason": "\(error)"])
                : Problem(.keepImageNotGranted, subject: name, ["reason": "\(error)"])
        }
    }

    private func fetch(_ images: [ImageReference], of name: String, _ prefetcher: Prefetcher) async throws {
        let prefetcher = including(platformsOf: [name: images], in: prefetcher)
        try await prefetcher.fetch(try await prefetcher.survey(images).missing)
        if let part = try await prefetcher.survey(images).missing.first {
            throw Prefetcher.notStored(part, prefetcher.store)
        }
        var holds = plan.holds
        holds.complete(try images.map(prefetcher.pin), for: name)
        try await save(holds)
        plan.finish(name, failure: nil, at: clock.now)
        if completed[name] != images { incomplete.update { $0[name] = images } }
    }

    private func including(platformsOf images: [String: [ImageReference]], in prefetcher: Prefetcher)
        -> Prefetcher
    {
        var prefetcher = prefetcher
        for (name, resolved) in images {
            for digest in resolved.compactMap(\.digest) {
                prefetcher.namedPlatforms[digest, default: []] += namedPlatforms[name] ?? []
            }
        }
        return prefetcher
    }

    /// Fetches the attachments and foreign layers of each image once, until the task is cancelled. Images run without
    /// them, so they must not delay `update`.
    private func fetchOptionalParts(_ prefetcher: Prefetcher) async {
        while (try? await incomplete.wait { !$0.isEmpty }) != nil, !Task.isCancelled {
            let batch = incomplete.value.filter {
                plan.names.contains($0.key) && completed[$0.key] != $0.value
            }
            incomplete.update { $0 = [:] }
            let prefetcher = including(platformsOf: batch, in: prefetcher)
            let unfinished = Set(await prefetcher.fetchAttachments(of: batch.flatMap(\.value)))
            for (name, images) in batch {
                try? await prefetcher.fetch(try await prefetcher.survey(images).foreign)
                if !Task.isCancelled, unfinished.isDisjoint(with: images) { completed[name] = images }
            }
        }
    }

    /// The holds take effect only once they are on disk.
    private func save(_ holds: KeptImages) async throws {
        if holds != plan.holds { try await file.save(json: holds.entries) }
        plan.holds = holds
        let tags = holds.tags
        pins.store.tagsInUse.replace(with: tags)
        namesInUse.update { $0 = tags.union(holds.entries.keys) }
        try await pins.set(Set(holds.entries.keys), tags: tags, for: .keep)
    }
}
