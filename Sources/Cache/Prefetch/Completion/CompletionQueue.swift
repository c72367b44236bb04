import OCI
import Support

/// The pulled images that wait for completion, and their saved form (Sources/Cache/completion.md).
package struct CompletionQueue: Sendable {
    package typealias Instant = ContinuousClock.Instant

    package struct Job: Sendable {
        package var image: PulledImage
        /// When the client pulled the image, in milliseconds since 1970.
        var pulledAt: Int64
        /// The pull that may still turn out to be abandoned. Nil after a restart, or if several clients have pulled.
        var pull: PullTracker.Key?
        /// False if only the client's credentials give access to the image.
        var isSaved = true
        var due: Instant
        var backoff = Backoff(initial: .seconds(5), maximum: .seconds(3600))
    }

    /// The content of the file.
    package struct Saved: Codable, Sendable, Equatable {
        struct Image: Codable, Equatable {
            var image: String
            var attestations: [String]
            var includesPrivate: Bool
            var pulledAt: Int64
            /// Nil means true.
            var fetchesLayers: Bool?
        }

        var version = 1
        var images: [Image] = []
    }

    package struct UnknownVersion: Error {}

    private static let limit = 1024
    /// Bounds the rate at which the postponed jobs of a long queue are looked at.
    private static let pollSpacing = Duration.milliseconds(100)
    /// An image that is still incomplete after this many milliseconds waits for its next pull.
    private static let lifetime: Int64 = 7 * 86_400_000

    /// By `PulledImage.reference`.
    package private(set) var jobs: [ImageReference: Job] = [:]

    init() {}

    package init(_ saved: Saved, now: Instant) throws {
        guard saved.version == Saved().version else { throw UnknownVersion() }
        for entry in saved.images.prefix(Self.limit) {
            let reference = try ImageReference(parsing: entry.image)
            guard let digest = reference.digest else { continue }
            var image = PulledImage(
                reference.repository, manifest: digest,
                rights: PullRights(includesPrivate: entry.includesPrivate))
            image.fetchesLayers = entry.fetchesLayers ?? true
            image.attestations = try entry.attestations.prefix(PulledImage.attestationLimit).map {
                try Digest(parsing: $0)
            }
            jobs[image.reference] = Job(image: image, pulledAt: entry.pulledAt, due: now)
        }
    }

    package var saved: Saved {
        let images = jobs.values.filter(\.isSaved).map { job in
            Saved.Image(
                image: "\(job.image.reference)", attestations: job.image.attestations.map { "\($0)" },
                includesPrivate: job.image.rights.includesPrivate, pulledAt: job.pulledAt,
                fetchesLayers: job.image.fetchesLayers ? nil : false)
        }
        return Saved(images: images.sorted { $0.image < $1.image })
    }

    /// Adds a job, or replaces that of the same image, which keeps its attestations. A full queue loses its oldest job.
    mutating func add(_ added: Job) {
        var job = added
        if let earlier = jobs[job.image.reference] {
            var image = job.image
            image.add(attestations: earlier.image.attestations)
            if !image.fetchesLayers {
                // A client that only looks neither ends a backoff nor takes the place of one that has pulled.
                if Set(image.attestations) == Set(earlier.image.attestations) { return }
                if earlier.image.fetchesLayers {
                    job = earlier
                    job.due = added.due
                }
            }
            if earlier.pull != job.pull { job.pull = nil }
            job.image.attestations = image.attestations
        } else if jobs.count >= Self.limit,
            let oldest = jobs.min(by: { $0.value.pulledAt < $1.value.pulledAt })
        {
            jobs[oldest.key] = nil
        }
        jobs[job.image.reference] = job
    }

    /// Removes the jobs for manifests of which the same client has since abandoned a layer.
    mutating func withdraw(_ manifests: Set<Digest>, of pull: PullTracker.Key) {
        guard !manifests.isEmpty else { return }
        jobs = jobs.filter { $0.value.pull != pull || !manifests.contains($0.value.image.manifest) }
    }

    /// Applies the result of an attempt, unless another pull has replaced the job in the meantime.
    /// - Parameter time: in milliseconds since 1970.
    mutating func record(_ result: CompletionAttempt.Result, of job: Job, now: Instant, time: Int64) {
        let key = job.image.reference
        guard var current = jobs[key], current.due == job.due else { return }
        switch result {
        case .finished:
            jobs[key] = nil
            return
        case .postponed(let delay): current.due = now + max(delay, Self.pollSpacing * jobs.count)
        case .failed: current.due = now + current.backoff.next()
        }
        jobs[key] = job.pulledAt > time - Self.lifetime ? current : nil
    }
}
