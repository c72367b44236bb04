import ChunkStore
import FeatureSettings
import Logging
import OCI
import Prefetch
import Support

import struct FoundationEssentials.Date

/// Fetches and pins the images that are in use, until some time after their last use (docs/reference/prefetching.md).
package actor ImageKeeper {
    package struct Plan: Sendable {
        let settings: KeepSettings
        let prefetcher: Prefetcher
        /// Returns the images that the configured sources name now. Blocks.
        let listed: @Sendable () throws -> [String]
        let pullSecrets: PullSecrets?

        package init(
            _ settings: KeepSettings, prefetcher: Prefetcher, pullSecrets: PullSecrets? = nil,
            listed: @escaping @Sendable () throws -> [String]
        ) {
            (self.settings, self.prefetcher, self.listed) = (settings, prefetcher, listed)
            self.pullSecrets = pullSecrets
        }
    }

    package struct Status: Sendable {
        package var inUse = 0
        /// The images in use that are completely stored.
        package var stored = 0
        /// The images that come from no registry and could not be fetched. `inUse` excludes them.
        package var imported = 0
        package var problems: [String] = []
        package var isKnown = false
    }

    private struct Entry: Codable, Equatable {
        /// The names that resolved to this image when they were last resolved.
        var names: Set<String> = []
        /// Seconds since 1970.
        var lastUse: Int64 = 0
        /// The reference names of the tags that have led to this image.
        var tags: Set<String>?
    }

    /// What the configuration of this machine's containerd says about its pause image.
    package enum PauseImage: Sendable {
        case unknown, runtimeDefault
        case named(String)
    }

    package static let owner = "[keep]"

    /// Nil while the feature is off.
    package nonisolated let status = Watched(Status?.none)
    /// The reference names of the kept digests and tags; nil until they are known.
    package nonisolated let namesInUse = Watched(Set<String>?.none)
    private let pins: ManagedPins
    private let file: StateFile
    private let logger: Logger
    private var watcher: KubernetesWatcher?
    private var hasNewCredentials = false
    private let pauseImage: PauseImage
    /// By pin.
    private var entries: [String: Entry] = [:]
    private var results: [String: (failure: String?, due: ContinuousClock.Instant)] = [:]
    /// The pause images that the Kubernetes API has named.
    private var seenPauseImages: Set<String> = []
    /// The retry delays of the names that failed.
    private var retries: [String: Backoff] = [:]
    /// The images of each name whose optional parts have been fetched.
    private var completed: [String: [ImageReference]] = [:]
    /// The stored images whose optional parts are to be fetched next.
    private let incomplete = Watched([String: [ImageReference]]())

    /// Blocks.
    package init(pins: ManagedPins, file: String, pauseImage: PauseImage, logger: Logger) {
        self.pauseImage = pauseImage
        (self.pins, self.file, self.logger) = (pins, StateFile(file), logger)
        do {
            let saved = try self.file.read([String: Entry].self) ?? [:]
            entries = saved
            // A client may request a tag before the sources have been read.
            pins.store.tagsInUse.replace(with: Set(saved.values.flatMap { $0.tags ?? [] }))
        } catch {
            logger.error(
                "failed to read \(file); images that are no longer in use are released early: \(error)")
        }
    }

    /// Runs until the task is cancelled.
    package func run(_ plan: Plan) async {
        (results, retries) = ([:], [:])
        guard plan.settings.isEnabled else {
            status.update { $0 = nil }
            do { try await save([:]) } catch {
                logger.error("failed to release the images of [keep]: \(error)")
            }
            return
        }
        status.update { $0 = $0 ?? Status() }
        let watcher = plan.settings.watchesKubernetes ? KubernetesWatcher(plan.settings.kubernetes) : nil
        async let watching: Void? = watcher?.run()
        async let completing: Void = fetchOptionalParts(plan.prefetcher)
        async let reading: Void? = plan.pullSecrets?.run { await self.credentialsChanged() }
        self.watcher = watcher
        await plan.pullSecrets?.waitUntilRead()
        while !Task.isCancelled {
            let cluster = watcher?.state.value
            await update(plan, cluster)
            let (images, isComplete) = (cluster?.images, cluster?.isComplete)
            let retry = retries.keys.compactMap { results[$0]?.due }.min().map { max($0 - .now, .seconds(1)) }
            let pause = min(plan.settings.interval, .seconds(60), retry ?? .seconds(60))
            try? await Task.sleep(for: watcher == nil ? pause : min(pause, .seconds(1)))
            _ = try? await watcher?.state.wait(within: pause) {
                $0.images != images || $0.isComplete != isComplete || $0.wakeUps != cluster?.wakeUps
            }
        }
        await watching
        await completing
        await reading
    }

    /// Makes all images due, so that failed ones are retried and new credentials are verified for stored ones.
    package func credentialsChanged() {
        hasNewCredentials = true
        watcher?.state.update { $0.wakeUps += 1 }
    }

    /// Returns whether an image of the repository is kept. Unlike `namesInUse`, this is known right after a restart.
    package func keeps(_ repository: Repository) -> Bool {
        entries.keys.contains { RepositoryKey($0)?.value == repository }
    }

    private func update(_ plan: Plan, _ cluster: KubernetesWatcher.State?) async {
        // All resources usually fail for one reason.
        var problems = [cluster?.failures.values.min()].compactMap(\.self)
        var listed: [String] = []
        do { listed = try await StateFile.onThread(plan.listed) } catch { problems.append("\(error)") }
        let isKnown = problems.isEmpty && cluster?.isComplete != false
        let pauseImages = unlistedPauseImages(cluster, listed: listed)
        let names = pauseImages.union(listed).union(cluster?.images ?? [])
        // The other images were imported into the runtime. They are kept if a registry has them too.
        let required = pauseImages.union(cluster?.pulledImages ?? []).filter { !$0.hasPrefix("localhost/") }
            .union(listed)
        problems += plan.pullSecrets?.problems ?? []
        if hasNewCredentials {
            (results, hasNewCredentials) = (results.mapValues { ($0.failure, .now) }, false)
        }
        retries = retries.filter { names.contains($0.key) }
        results = results.filter { names.contains($0.key) }
        completed = completed.filter { names.contains($0.key) }
        do {
            func fail(_ name: String, _ error: any Error) {
                var delay = plan.settings.interval
                if required.contains(name) {
                    let backoff = Backoff(initial: .seconds(2), maximum: .seconds(60))
                    delay = min(delay, retries[name, default: backoff].next())
                }
                results[name] = ("\(name) is in use but not stored: \(error)", .now + delay)
            }
            // All images are pinned before any is downloaded, so that no download evicts another.
            var pinned: [(name: String, images: [ImageReference])] = []
            for name in names.sorted() where results[name].map({ $0.due <= .now }) ?? true {
                do { pinned.append((name, try await pin(name, among: names, plan.prefetcher))) } catch {
                    if Task.isCancelled { return }
                    fail(name, error)
                }
            }
            for (name, images) in pinned {
                do {
                    try await fetch(images, of: name, plan.prefetcher)
                    if completed[name] != images { incomplete.update { $0[name] = images } }
                    results[name] = (nil, .now + plan.settings.interval)
                    retries[name] = nil
                } catch {
                    if Task.isCancelled { return }
                    fail(name, error)
                }
            }
            try await release(allBut: names, after: plan.settings.retention, isKnown: isKnown)
        } catch { problems.append("\(error)") }
        let failures = results.compactMapValues(\.failure)
        problems += failures.filter { required.contains($0.key) }.values.sorted()
        if cluster?.nodes.isEmpty == false, pauseImages.isEmpty,
            !names.contains(where: { $0.contains("pause") })
        {
            problems.append(
                "the pause image, without which no pod starts, is not kept because no Node object lists it; add it to keep.images"
            )
        }
        if let deletedTagWarning { problems.append(deletedTagWarning) }
        let logged = Set(status.value?.problems ?? [])
        for problem in problems where !logged.contains(problem) { logger.warning("keep: \(problem)") }
        let imported = failures.keys.filter { !required.contains($0) }
        let next = Status(
            inUse: names.count - imported.count, stored: results.count - failures.count,
            imported: Set(imported.map { $0.prefix { $0 != "@" } }).count, problems: problems,
            isKnown: isKnown)
        status.update { $0 = next }
    }

    /// Returns the pause images that may be in use although the Node objects do not list them.
    private func unlistedPauseImages(_ cluster: KubernetesWatcher.State?, listed: [String]) -> Set<String> {
        seenPauseImages.formUnion(cluster?.images.filter(KubernetesObject.isPauseImage) ?? [])
        guard let cluster, cluster.nodes.isEmpty || !cluster.nodes.allSatisfy(\.showsPauseImage) else {
            return []
        }
        // A pause image stays in use until every machine shows that it has another.
        let earlier = (entries.values.flatMap(\.names) + results.keys.filter(seenPauseImages.contains))
        var images = Set(earlier.filter(KubernetesObject.isPauseImage))
        if case .named(let image) = pauseImage {
            images.insert(image)
        } else if case .runtimeDefault = pauseImage, seenPauseImages.isEmpty,
            !listed.contains(where: { $0.contains("pause") })
        {
            images.formUnion(cluster.nodes.compactMap(\.defaultPauseImage))
        }
        return images
    }

    /// Fetches the attachments and foreign layers of each image once, until the task is cancelled. Images run without
    /// them, so they must not delay `update`.
    private func fetchOptionalParts(_ prefetcher: Prefetcher) async {
        while !Task.isCancelled {
            _ = try? await incomplete.wait(within: .seconds(3600)) { !$0.isEmpty }
            let batch = incomplete.value.filter { results[$0.key] != nil && completed[$0.key] != $0.value }
            incomplete.update { $0 = [:] }
            let unfinished = Set(await prefetcher.fetchAttachments(of: batch.flatMap(\.value)))
            for (name, images) in batch {
                try? await prefetcher.fetch(try await prefetcher.survey(images).foreign)
                if !Task.isCancelled, unfinished.isDisjoint(with: images) { completed[name] = images }
            }
        }
    }

    private var deletedTagWarning: String? {
        let tags = Set(entries.values.filter { !$0.names.isEmpty }.flatMap { $0.tags ?? [] })
        let deleted = tags.filter(pins.store.tagsInUse.isDeleted)
        guard let first = deleted.min()?.dropFirst(Repository.prefix.count) else { return nil }
        return "\(first) is in use but no longer exists upstream"
            + (deleted.count > 1 ? " (one of \(deleted.count) such tags)" : "")
            + ", so the cached image is served; push it again or deploy another tag"
    }

    private func pin(_ name: String, among names: Set<String>, _ prefetcher: Prefetcher) async throws
        -> [ImageReference]
    {
        var resolved: [ImageReference] = []
        for image in try await prefetcher.images(selectedBy: name) {
            do {
                resolved.append(try await prefetcher.resolve(image, revalidates: false).0)
            } catch let error as ContentFailure
                where watcher != nil && [.unauthorized, .denied].contains(error.kind)
            {
                // Without credentials the tag cannot be resolved, but a peer may have the digest that a pod runs.
                if let running = names.filter({ $0.hasPrefix(name + "@") }).min(),
                    let found = try? await prefetcher.resolve(
                        prefetcher.directory.image(parsing: running), revalidates: false)
                {
                    resolved.append(found.0)
                    continue
                }
                throw Prefetcher.Failure("\(error); \(try Self.accessAdvice(for: image, prefetcher))")
            }
        }
        var next = entries
        for image in resolved {
            let pattern = try prefetcher.pin(of: image)
            var entry = next[pattern] ?? Entry(lastUse: Self.now)
            entry.names.insert(name)
            entry.tags = try prefetcher.tagNames(of: [image]).union(entry.tags ?? [])
            next[pattern] = entry
        }
        try await save(next)
        return resolved
    }

    private static func accessAdvice(for image: ImageReference, _ prefetcher: Prefetcher) throws -> String {
        let upstream = try prefetcher.directory.known(prefetcher.storedRepository(of: image).registry.text)
        let secret =
            "if the image needs a pull secret, name a valid one in the chart's value pullSecrets (keep.pull_secrets)"
        let parent =
            "pull secrets have no effect for a registry that the parent serves: give the parent credentials for it "
            + "and grant this site the image, for example with a rollout"
        if upstream.parents.isEmpty { return secret }
        return upstream.isDiscovered ? "\(secret); \(parent)" : parent
    }

    private func fetch(_ resolved: [ImageReference], of name: String, _ prefetcher: Prefetcher) async throws {
        try await prefetcher.fetch(try await prefetcher.survey(resolved).missing)
        if let part = try await prefetcher.survey(resolved).missing.first {
            throw Prefetcher.notStored(part, prefetcher.store)
        }
        var next = entries
        let patterns = Set(try resolved.map(prefetcher.pin))
        // The image that a tag has left counts as used until its successor is complete.
        for pattern in entries.keys where !patterns.contains(pattern) { next[pattern]?.names.remove(name) }
        try await save(next)
    }

    private static var now: Int64 { Int64(Date.now.timeIntervalSince1970) }

    /// - Parameter isKnown: whether `names` is complete. If not, every image counts as used.
    private func release(allBut names: Set<String>, after retention: Duration, isKnown: Bool) async throws {
        let (now, seconds) = (Self.now, retention.components.seconds)
        // The time of use is coarse, so that the file is rarely written.
        let step = min(3600, seconds / 10)
        var next = entries
        for (pattern, entry) in entries {
            if isKnown { next[pattern]?.names.formIntersection(names) }
            if !entry.names.isEmpty || entry.lastUse > now {
                if abs(now - entry.lastUse) >= step || next[pattern]?.names.isEmpty == true {
                    next[pattern]?.lastUse = now
                }
            } else if isKnown, now - entry.lastUse >= seconds + step {
                next[pattern] = nil
            }
        }
        try await save(next)
    }

    private func save(_ next: [String: Entry]) async throws {
        if next != entries { try await file.save(json: next) }
        entries = next
        let tags = Set(next.values.flatMap { $0.tags ?? [] })
        pins.store.tagsInUse.replace(with: tags)
        namesInUse.update { $0 = tags.union(next.keys) }
        try await pins.set(Set(next.keys), tags: tags, for: .keep)
    }
}
