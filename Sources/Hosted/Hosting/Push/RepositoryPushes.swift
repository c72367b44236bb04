import Support

/// The delivery order of one repository's queued pushes, and the blobs that they need. Pushes are identified
/// by the text of their names, which sorts in order of arrival.
struct RepositoryPushes: Sendable {
    typealias Instant = ContinuousClock.Instant

    /// A name that is due at a certain time.
    struct Deadline: Comparable, Sendable {
        let time: Instant
        let name: String

        static func < (one: Deadline, other: Deadline) -> Bool {
            (one.time, one.name) < (other.time, other.name)
        }
    }

    struct Pause: Sendable {
        let until: Instant
        /// The delays after further failures.
        let delays: Backoff
        /// The description of the stalled upload that caused the backoff, if any.
        var stall: String?
    }

    private var ready = SortedDeque<String>()
    /// The refused pushes, which later ones may pass until they are due again.
    private var deferred = SortedDeque<Deadline>()
    private var deadlines: [String: Instant] = [:]
    /// The number of pushes that list each blob.
    private var blobUses = CountedSet<Digest>()
    /// The number of pushes whose manifests could not be read, and which may therefore list any blob.
    private var unreadable = 0

    /// The pushes whose clients are still waiting.
    var watched: Set<String> = []
    var backoff: Pause?

    var isEmpty: Bool { ready.isEmpty && deferred.isEmpty }

    mutating func insert(_ name: String, blobs: Set<Digest>?) {
        ready.insert(name)
        if blobs == nil { unreadable += 1 }
        for blob in blobs ?? [] { blobUses.insert(blob) }
    }

    /// - Returns: the blobs that no remaining push needs.
    mutating func remove(_ name: String, blobs: Set<Digest>?) -> [Digest] {
        unlist(name)
        watched.remove(name)
        if blobs == nil { unreadable -= 1 }
        return Array(blobs ?? []).filter { blobUses.remove($0) && unreadable == 0 }
    }

    mutating func postpone(_ name: String, until time: Instant) {
        unlist(name)
        deferred.insert(Deadline(time: time, name: name))
        deadlines[name] = time
    }

    /// Makes every push due, except refused ones whose clients are about to drop them.
    mutating func retryAll() {
        backoff = nil
        for entry in deferred.elements where !watched.contains(entry.name) { makeReady(entry.name) }
    }

    /// Returns the oldest push that is due.
    mutating func next(at now: Instant) -> String? {
        while let entry = deferred.first, entry.time <= now { makeReady(entry.name) }
        return ready.first
    }

    /// Returns when to deliver next, or nil if nothing is queued.
    func due(at now: Instant) -> Instant? {
        guard let due = ready.isEmpty ? deferred.first?.time : now else { return nil }
        // A waiting client gets a prompt response, unless that would repeat a stalled upload.
        guard let backoff, watched.isEmpty || backoff.stall != nil else { return due }
        return max(due, backoff.until)
    }

    private mutating func makeReady(_ name: String) {
        unlist(name)
        ready.insert(name)
    }

    private mutating func unlist(_ name: String) {
        guard let time = deadlines.removeValue(forKey: name) else { return ready.remove(name) }
        deferred.remove(Deadline(time: time, name: name))
    }
}
