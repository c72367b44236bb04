/// The time by which a site opens windows: the head office's if this machine's clock disagrees with it. Times of day
/// are seconds since 1970.
package struct WindowTime: Sendable {
    /// In seconds. A reply can take a third of this to arrive.
    private static let tolerance: Int64 = 60

    /// Whether the head office has been asked since the node started.
    private var isReady = false
    private var reference: (time: Int64, at: ContinuousClock.Instant)?

    package init() {}

    /// Records the time in a reply, or nil if there is none.
    /// - Returns: whether this is the first call, before which the time is unknown.
    package mutating func synchronize(with time: Int64?, at now: ContinuousClock.Instant) -> Bool {
        if let time { reference = (time, now) }
        return !exchange(&isReady, with: true)
    }

    /// Returns the head office's time if it differs from `system`.
    package func correction(of system: Int64, at now: ContinuousClock.Instant) -> Int64? {
        guard let reference else { return nil }
        let time = reference.time + (now - reference.at).components.seconds
        return abs(time - system) > Self.tolerance ? time : nil
    }

    package func time(system: Int64, at now: ContinuousClock.Instant) -> Int64? {
        isReady ? correction(of: system, at: now) ?? system : nil
    }
}
