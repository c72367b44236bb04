import FeatureSettings
import OCI
import Problems
import StatusReport
import Support

/// Decides which images `[keep]` fetches and holds, and when. It reads no clock, file or store: in each round,
/// `ImageKeeper` calls `begin`, fetches the names that are due, and calls `finish` for each.
package struct KeepPlan {
    /// What the configuration of this machine's containerd says about its pause image.
    package enum PauseImage: Sendable {
        case unknown, runtimeDefault
        case named(String)
    }

    private struct Attempt {
        var due: ContinuousClock.Instant
        var failure: Problem?
        var backoff = Backoff(initial: .seconds(2), maximum: .seconds(60))
    }

    /// The number of images whose problems are listed. An outage can fail thousands.
    static let imageProblemLimit = 32

    var pauseImage: PauseImage
    var holds = KeptImages()
    /// Makes all names due in the next round, so that new credentials are also verified for stored images.
    var hasNewCredentials = false
    private(set) var settings = KeepSettings()
    /// The names in use, as far as they are known.
    private(set) var names: Set<String> = []
    /// The other names were imported into the runtime. They are kept if a registry has them too.
    private var required: Set<String> = []
    private var sourceProblems: [Problem] = []
    private var isKnown = false
    private var lacksPauseImage = false
    private var attempts: [String: Attempt] = [:]
    /// The pause images that the Kubernetes API has named.
    private var seenPauseImages: Set<String> = []

    init(pauseImage: PauseImage) { self.pauseImage = pauseImage }

    /// Applies new settings, which makes all names due.
    mutating func apply(_ settings: KeepSettings) {
        self.settings = settings
        attempts = [:]
    }

    /// Begins a round, and returns the names that are due.
    /// - Parameter failure: why the configured sources could not be listed.
    mutating func begin(
        listed: [String], failure: String?, cluster: KubernetesWatcher.State?, at now: ContinuousClock.Instant
    ) -> [String] {
        // All resources usually fail for one reason.
        let clusterFailure = cluster?.failures.min { $0.key < $1.key }?.value
        let listFailure = failure.map { Problem(.keepListUnreadable, ["reason": $0]) }
        sourceProblems = [clusterFailure, listFailure].compactMap(\.self)
        isKnown = sourceProblems.isEmpty && cluster?.isComplete != false
        let pauseImages = cluster.map { unlistedPauseImages($0, listed: listed) } ?? []
        names = pauseImages.union(listed).union(cluster?.images ?? [])
        required = pauseImages.union(cluster?.pulledImages ?? []).filter { !$0.hasPrefix("localhost/") }
        required.formUnion(listed)
        lacksPauseImage =
            cluster?.nodes.isEmpty == false && pauseImages.isEmpty && !names.contains { $0.contains("pause") }
        attempts = attempts.filter { names.contains($0.key) }
        defer { hasNewCredentials = false }
        return names.sorted().filter { hasNewCredentials || attempts[$0]?.due ?? now <= now }
    }

    /// Records the result of resolving and fetching a name.
    mutating func finish(_ name: String, failure: Problem?, at now: ContinuousClock.Instant) {
        var attempt = Attempt(due: now + settings.interval)
        if let failure {
            attempt.failure = failure
            attempt.backoff = attempts[name]?.backoff ?? attempt.backoff
            if required.contains(name) { attempt.due = min(attempt.due, now + attempt.backoff.next()) }
        }
        attempts[name] = attempt
    }

    /// Returns the holds that remain at the end of a round.
    func remainingHolds(at now: Int64) -> KeptImages {
        var remaining = holds
        remaining.release(allBut: isKnown ? names : nil, after: settings.retention, at: now)
        return remaining
    }

    /// Returns the time until the next round, unless the cluster changes first.
    func delay(at now: ContinuousClock.Instant) -> Duration {
        let retries = attempts.values.filter { $0.backoff.failures > 0 }.map {
            max($0.due - now, .seconds(1))
        }
        return retries.reduce(min(settings.interval, .seconds(60)), min)
    }

    /// The figures of the status. Its problems come from the registry.
    var status: NodeStatus.Keep {
        let failed = attempts.filter { $0.value.failure != nil }.keys
        let imported = failed.filter { !required.contains($0) }
        return NodeStatus.Keep(
            inUse: isKnown ? names.count - imported.count : nil, stored: attempts.count - failed.count,
            problems: [], imported: Set(imported.map { $0.prefix { $0 != "@" } }).count)
    }

    /// - Parameter isDeleted: whether the upstream has deleted the tag with this reference name.
    func problems(isDeleted: (String) -> Bool) -> [Problem] {
        let failures = required.sorted().compactMap { attempts[$0]?.failure }
        let inUse = KeptImages(entries: holds.entries.filter { !$0.value.names.isEmpty })
        let deletions = inUse.tags.filter(isDeleted).sorted().map {
            Problem(.keepTagDeleted, subject: String($0.dropFirst(Repository.prefix.count)))
        }
        let ofImages = failures + deletions
        var problems = sourceProblems + ofImages.prefix(Self.imageProblemLimit)
        let omitted = ofImages.count - Self.imageProblemLimit
        if omitted > 0 { problems.append(Problem(.keepProblemsOmitted, ["count": "\(omitted)"])) }
        if lacksPauseImage { problems.append(Problem(.keepPauseImageUnknown)) }
        return problems
    }

    /// Returns the pause images that may be in use although the Node objects do not list them.
    private mutating func unlistedPauseImages(_ cluster: KubernetesWatcher.State, listed: [String]) -> Set<
        String
    > {
        seenPauseImages.formUnion(cluster.images.filter(KubernetesObject.isPauseImage))
        guard cluster.nodes.isEmpty || !cluster.nodes.allSatisfy(\.showsPauseImage) else { return [] }
        // A pause image stays in use until every machine shows that it has another.
        let earlier = holds.entries.values.flatMap(\.names) + seenPauseImages.intersection(attempts.keys)
        var images = Set(earlier.filter(KubernetesObject.isPauseImage))
        switch pauseImage {
        case .named(let image): images.insert(image)
        case .runtimeDefault where seenPauseImages.isEmpty && !listed.contains { $0.contains("pause") }:
            images.formUnion(cluster.nodes.compactMap(\.defaultPauseImage))
        default: break
        }
        return images
    }
}
