import ChunkStore
import Logging
import OCI
import PullThrough
import RegistryCore
import Routing
import Support
import Synchronization

/// Fetches the parts of pulled images that their clients already had or did not need, so that any client can pull
/// these images during an outage (Sources/Cache/completion.md). It lasts for the node's whole run.
package final class ImageCompleter: Sendable {
    /// What the node knows about a registry without asking it.
    package struct RegistryState: Sendable {
        /// False while the registry is unreachable, or has responded 429.
        package var isAsked: Bool
        /// Whether less than half of its reported quota remains.
        package var isQuotaLow: Bool

        package init(isAsked: Bool, isQuotaLow: Bool) {
            self.isAsked = isAsked
            self.isQuotaLow = isQuotaLow
        }
    }

    /// The parts of one configuration.
    package struct Environment: Sendable {
        let content: @Sendable (PullRights) -> any ContentService
        let directory: RegistryDirectory
        let isMetered: Bool
        let registry: @Sendable (RegistryHost) -> RegistryState
        let heldByNeighbors: @Sendable ([Digest], Repository) async -> Set<Digest>
        let neighborsManifest: @Sendable (Digest, Repository) async -> (manifest: Manifest, size: Int64)?

        /// - Parameters:
        ///   - heldByNeighbors: returns the parts of a repository that another node could serve during an outage.
        ///   - neighborsManifest: reads a manifest from such a node, without storing it.
        package init(
            content: @escaping @Sendable (PullRights) -> any ContentService, directory: RegistryDirectory,
            isMetered: Bool, registry: @escaping @Sendable (RegistryHost) -> RegistryState,
            heldByNeighbors: @escaping @Sendable ([Digest], Repository) async -> Set<Digest>,
            neighborsManifest:
                @escaping @Sendable (Digest, Repository) async -> (manifest: Manifest, size: Int64)?
        ) {
            self.content = content
            self.directory = directory
            self.isMetered = isMetered
            self.registry = registry
            self.heldByNeighbors = heldByNeighbors
            self.neighborsManifest = neighborsManifest
        }
    }

    /// With two images at a time, one large layer does not hold up all others.
    private static let workers = 2
    /// Bounds the manifests that are read for one pull.
    private static let documentLimit = 512
    private static let documentBytes: Int64 = 16 << 20

    package let pulls = PullTracker()
    private let store: ChunkStore
    private let platform: Platform
    private let file: StateFile
    private let logger: Logger
    private let queue = Watched(CompletionQueue())
    private let running = Mutex<Set<ImageReference>>([])
    private let saving = AsyncMutex()
    /// The content of the file; nil until it has been read.
    private let saved = Mutex<CompletionQueue.Saved?>(nil)

    /// - Parameter platform: the one to assume if a client's requests fit several platforms equally well.
    package init(store: ChunkStore, platform: Platform, path: String, logger: Logger) {
        self.store = store
        self.platform = platform
        file = StateFile(path)
        self.logger = logger
    }

    /// Runs until the task is canceled.
    package func run(_ environment: Environment) async {
        await load()
        await withDiscardingTaskGroup { group in
            for _ in 0..<Self.workers { group.addTask { await self.work(environment) } }
            await watchPulls { await examinePulls(environment, isFinal: false) }
        }
        // The node may be stopping right after a pull. A new task is not canceled.
        _ = await Task { await examinePulls(environment, isFinal: true) }.value
    }

    /// Passes each pulled image to `report` instead of completing it, until the task is canceled.
    package func run(reporting report: (PulledImage) async -> Void) async {
        await watchPulls {
            let (quiet, delay) = pulls.takeQuietPulls(isFinal: false)
            for (key, pull) in quiet {
                for image in await settle(pull, of: key, nil).pulled { await report(image) }
            }
            return delay
        }
    }

    // MARK: pulls

    /// - Parameter examine: returns the delay until its next call, or nil if there are no pulls.
    private func watchPulls(_ examine: () async -> Duration?) async {
        while !Task.isCancelled {
            let seen = pulls.changes.value
            let delay = await examine()
            _ = try? await pulls.changes.wait(within: delay) { $0 != seen }
        }
    }

    private func settle(_ pull: ObservedPull, of key: PullTracker.Key, _ environment: Environment?) async
        -> ObservedPull.Outcome
    {
        let documents = await StoreUse.unrecorded {
            await self.documents(of: pull, in: key.repository, environment)
        }
        let (outcome, settled) = pull.outcome(documents, preferring: platform)
        pulls.forget(settled, of: key)
        return outcome
    }

    /// Queues the images of the pulls that have ended.
    /// - Returns: the delay until the next call, or nil if there are no pulls.
    private func examinePulls(_ environment: Environment, isFinal: Bool) async -> Duration? {
        let (quiet, delay) = pulls.takeQuietPulls(isFinal: isFinal)
        guard !quiet.isEmpty else { return delay }
        // The pulls have been taken, so a reload must not interrupt this.
        await Task {
            for (key, pull) in quiet { await examine(pull, of: key, environment) }
            await save()
        }.value
        return delay
    }

    private func examine(_ pull: ObservedPull, of key: PullTracker.Key, _ environment: Environment) async {
        let outcome = await settle(pull, of: key, environment)
        queue.update { $0.withdraw(outcome.abandoned, of: key) }
        for image in outcome.pulled + outcome.seen {
            let attempt = CompletionAttempt(image, store: store, environment: environment, logger: logger)
            guard (try? await attempt.isNeeded()) ?? image.fetchesLayers else { continue }
            let link = try? await store.peekReference(image.repository.referenceName(of: image.manifest))
            let job = CompletionQueue.Job(
                image: image, pulledAt: StoreClock.system.milliseconds(),
                pull: image.fetchesLayers ? key : nil,
                isSaved: image.rights.credential == nil || link?.access == .public, due: .now)
            queue.update { $0.add(job) }
        }
    }

    /// Reads the manifests that a client has requested, and the zone's platforms of those that are indexes.
    private func documents(of pull: ObservedPull, in repository: Repository, _ environment: Environment?)
        async
        -> [Digest: Manifest]
    {
        var documents: [Digest: Manifest] = [:]
        var pending = pull.requestedManifests[...]
        var seen = Set(pending)
        var attested: Set<String> = []
        var bytes: Int64 = 0
        while bytes < Self.documentBytes, let digest = pending.popFirst() {
            var found: (manifest: Manifest, size: Int64)?
            if let link = try? await store.peekReference(repository.referenceName(of: digest)) {
                if link.isOfManifest, let own = try? await store.parsedManifest(link.digest) {
                    found = (own, link.size)
                }
            } else if attested.contains("\(digest)") {
                // containerd requests only the index of a rebuild, perhaps from another node than the platform's manifest.
                found = await environment?.neighborsManifest(digest, repository)
            }
            guard let (manifest, size) = found else { continue }
            documents[digest] = manifest
            bytes += size
            for entry in manifest.manifests where seen.count < Self.documentLimit {
                if let subject = entry.attestedDigest {
                    attested.insert(subject)
                } else if seen.insert(entry.digest).inserted {
                    pending.append(entry.digest)
                }
            }
        }
        return documents
    }

    // MARK: jobs

    private func work(_ environment: Environment) async {
        while let job = await nextJob() {
            let key = job.image.reference
            var attempt = CompletionAttempt(job.image, store: store, environment: environment, logger: logger)
            let result = await attempt.run {
                guard let current = queue.value.jobs[key] else { return false }
                return current.pull.map { !pulls.isActive($0) } ?? true
            }
            running.withLock { _ = $0.remove(key) }
            queue.update { $0.record(result, of: job, now: .now, time: StoreClock.system.milliseconds()) }
            await save()
        }
    }

    /// Waits for a job that is due, and marks it as running. Returns nil if the task is canceled.
    private func nextJob() async -> CompletionQueue.Job? {
        func earliest(_ queue: CompletionQueue) -> CompletionQueue.Job? {
            let running = running.withLock { $0 }
            return queue.jobs.lazy.filter { !running.contains($0.key) }.map(\.value).min { $0.due < $1.due }
        }
        while !Task.isCancelled {
            let job = earliest(queue.value)
            if let job, job.due <= .now {
                if running.withLock({ $0.insert(job.image.reference).inserted }) { return job }
                continue
            }
            _ = try? await queue.wait(within: job.map { $0.due - .now }) { earliest($0)?.due != job?.due }
        }
        return nil
    }

    // MARK: the file

    private func load() async {
        guard saved.withLock({ $0 == nil }) else { return }
        do {
            if let content = try await file.load(CompletionQueue.Saved.self) {
                let loaded = try CompletionQueue(content, now: .now)
                queue.update { $0 = loaded }
            }
        } catch {
            logger.warning("ignoring \(file.path); its images are completed after their next pull: \(error)")
        }
        saved.withLock { $0 = queue.value.saved }
    }

    private func save() async {
        await saving.locked {
            let content = queue.value.saved
            guard saved.withLock({ $0 != content }) else { return }
            do {
                try await file.save(json: content)
                saved.withLock { $0 = content }
            } catch {
                logger.info("failed to save the images that wait for completion: \(error)")
            }
        }
    }
}
