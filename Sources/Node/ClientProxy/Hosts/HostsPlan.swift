/// Decides which registries have an entry in /etc/hosts, and when their names are looked up
/// (Sources/Node/client-nodes.md, "Entries in /etc/hosts").
///
/// Pass it the events, start the lookups that `takeLookups` returns, and write `entries`.
struct HostsPlan {
    typealias Instant = ContinuousClock.Instant

    struct Lookup: Equatable {
        let name: String
        let start: Instant
    }

    enum Answer: Equatable {
        /// The list is empty if the name does not exist.
        case addresses([String])
        /// The name must not get an entry.
        case unsuitable
        case failed
    }

    private struct Name {
        /// Whether the name is looked up before docker has used it.
        var isExpected = false
        /// Whether docker has used it since the start.
        var isUsed = false
        var isDue = false
        var asked: Instant?
        /// The start of the oldest lookup without a response.
        var waitingSince: Instant?
        var hasTimedOut = false
        /// The results of lookups that have started before this time are outdated.
        var settled: Instant?
        /// The number of failed lookups since the last answer.
        var failures = 0
        /// Whether the last lookup has timed out, and no other has followed it for lack of demand.
        var wasSilent = false
        /// Whether the latest pull has given the name an entry without waiting for a lookup.
        var isCovered = false
        /// Whether such a pull has started since the last response.
        var isUnconfirmed = false

        func isOverdue(at now: Instant) -> Bool {
            waitingSince.map { now >= $0 + HostsPlan.responseTimeout } ?? false
        }

        mutating func settle(at now: Instant) {
            waitingSince = nil
            hasTimedOut = false
            wasSilent = false
            isUnconfirmed = false
            settled = now
        }

        mutating func giveUp(at now: Instant) {
            settle(at: now)
            isDue = false
            failures += 1
        }
    }

    /// The address of a name whose real one is unknown. Connections to it fail at once.
    static let placeholder = "255.255.255.255"
    /// dockerd 20.10 to 27 resolves this name, but nothing pulls from it, so its entry stays.
    static let dockerHub = "docker.io"
    /// The DNS counts as silent for a name whose lookup takes longer.
    static let responseTimeout = Duration.seconds(1)
    /// How long confirmed entries stay while the docker command runs. dockerd caches the file for five seconds, so
    /// it must see them even if the link only fails before the next pull.
    static let holdTime = Duration.seconds(2)
    /// The time between two attempts to reach a silent DNS.
    static let probeInterval = Duration.seconds(3)
    /// The entries and the probes end this long after the last pull or the start of an outage.
    static let demandTime = Duration.seconds(600)
    /// With podman, placeholders end this long after the last pull, because a container keeps those of its start.
    static let placeholderTime = Duration.seconds(30)
    /// A program that has pulled through docker's API is expected back for this long. Watchtower pulls once a day.
    static let apiClientTime = Duration.seconds(25 * 3600)
    /// An idle machine makes one lookup in this time, however many names it has.
    static let idleInterval = Duration.seconds(12 * 3600)
    private static let useInterval = Duration.seconds(10)
    private static let firstRetry = Duration.seconds(5)
    private static let slowRetry = Duration.seconds(300)
    /// An outage counts as current for this long after a report.
    private static let reportTime = Duration.seconds(10)
    /// Each lookup blocks a thread.
    private static let lookupLimit = 256

    var hasPodman = false
    /// The last answers for the names that are expected or have been used. They outlast a reboot.
    private(set) var addresses: [String: [String]]
    private var names: [String: Name] = [:]
    private var runningLookups = 0
    private var immediateNames: [String]?
    private var hasHadAnswer = false
    private var lastDemand: Instant
    /// The latest call of `startPull`.
    private var lastCommand: Instant
    /// The latest call of `startPull` or `noteUse`.
    private var lastPull: Instant
    /// The latest use of a registry that no command explains.
    private var lastAPIPull: Instant?
    private var lastProbe: Instant?
    private var pullStart: Instant?
    private var outage: (start: Instant, lastReport: Instant, nextCheck: Instant)?

    /// A start counts as a pull, because containers start with the machine.
    init(addresses: [String: [String]], at now: Instant) {
        self.addresses = addresses
        lastDemand = now
        lastCommand = now
        lastPull = now
    }

    // MARK: events

    /// - Parameters:
    ///   - expected: the names to look up before their first use.
    ///   - others: the other registries of the node.
    ///   - immediate: the names that a pull gives an entry without any sign of an outage, or nil for all watched ones.
    mutating func configure(expected: [String], others: [String], immediate: [String]? = nil) {
        immediateNames = immediate
        let previous = names
        names = [:]
        for name in expected + others {
            names[name] = previous[name] ?? Name()
            names[name]?.isExpected = expected.contains(name)
        }
        if !names.isEmpty { addresses = addresses.filter { names[$0.key] != nil } }
    }

    /// A command has started that will resolve a registry's name before any lookup can finish.
    /// - Parameter hosts: the registries that the command names.
    mutating func startPull(from hosts: [String] = [], at now: Instant) {
        lastCommand = now
        for host in hosts { noteUse(of: host, at: now) }
        lastDemand = now
        lastPull = now
        pullStart = now
        let hasOutage = isReported(at: now)
        for (name, state) in names where isWatched(name) || state.wasSilent && hasOutage {
            let isImmediate = immediateNames?.contains(name) ?? true
            let isDoubtful = hasOutage || state.failures > 0 || !hasHadAnswer
            let isCovered = hasAddress(name) ? isImmediate || isDoubtful : state.wasSilent && hasOutage
            names[name]?.isCovered = isCovered
            names[name]?.isUnconfirmed = isCovered || state.isUnconfirmed
            names[name]?.isDue = true
        }
    }

    mutating func endPull() { pullStart = nil }

    /// dockerd has connected to a registry through its proxy.
    mutating func noteUse(of name: String, at now: Instant) {
        guard let state = names[name] else { return }
        lastDemand = now
        lastPull = now
        if now >= lastCommand + Self.demandTime { lastAPIPull = now }
        names[name]?.isUsed = true
        let isRecent = state.asked.map { now < $0 + Self.useInterval } ?? false
        let lacksAnswer = addresses[name] == nil && !state.isUsed
        if !isRecent || lacksAnswer { names[name]?.isDue = true }
    }

    /// The node or its site cannot reach an upstream, which it reports every few seconds.
    mutating func reportOutage(at now: Instant) {
        let continued = continuesOutage(at: now) ? outage : nil
        // An API client gives no notice of its pulls, so its entries must exist for the whole outage.
        if continued == nil || hasAPIClient(at: now) { lastDemand = now }
        var current = continued ?? (start: now, lastReport: now, nextCheck: now)
        current.lastReport = now
        if now >= current.nextCheck {
            // The DNS may answer for the whole outage, so the intervals double.
            current.nextCheck = now + min(max(now - current.start, Self.slowRetry), refreshInterval)
            // A resolver's cache can answer for the watched names.
            let unused = leastRecentlyAsked(among: names.keys.filter { !isWatched($0) })
            for name in watchedNames + unused { names[name]?.isDue = true }
        }
        outage = current
    }

    mutating func record(_ answer: Answer, to lookup: Lookup, at now: Instant) {
        runningLookups -= 1
        guard var state = names[lookup.name], lookup.start >= state.settled ?? lookup.start else { return }
        let isTimeout = answer == .failed && now >= lookup.start + Self.responseTimeout
        if isTimeout, hasDemand(at: now) {
            // The DNS may have returned since the lookup's last packet.
            state.isDue = state.isDue || !state.hasTimedOut
            state.hasTimedOut = true
            names[lookup.name] = state
            return
        }
        let hasOvertaken = state.waitingSince.map { lookup.start >= $0 + Self.probeInterval } ?? false
        let wasSilent = state.hasTimedOut || state.wasSilent
        if wasSilent && !isTimeout || hasOvertaken && answer != .failed { endSilence(at: now) }
        if answer != .failed { hasHadAnswer = true }
        state.settle(at: now)
        state.wasSilent = isTimeout
        state.isDue = false
        state.failures = answer == .failed ? state.failures + 1 : 0
        names[lookup.name] = state
        switch answer {
        case .addresses(let found): if isWatched(lookup.name) { addresses[lookup.name] = found }
        case .unsuitable: addresses[lookup.name] = nil
        case .failed: break
        }
    }

    // MARK: decisions

    /// Returns the lookups to start now. Pass each result to `record`.
    mutating func takeLookups(at now: Instant) -> [Lookup] {
        if !hasDemand(at: now) {
            for (name, state) in names where state.hasTimedOut {
                names[name]?.giveUp(at: now)
                names[name]?.wasSilent = true
            }
        }
        let silence = startOfSilence(at: now)
        let probed = takeProbes(at: now)
        let due = names.filter { name, state in
            guard state.waitingSince == nil else { return state.isDue || probed.contains(name) }
            // One silent name says nothing about the others, because they may have other servers.
            let mayBeSilent = silence.map { $0 > state.settled ?? $0 - .seconds(1) } ?? false
            return state.isDue || mayBeSilent || needsRefresh(state, at: now)
        }
        return due.keys.sorted().prefix(Self.lookupLimit - runningLookups).map { name in
            var state = due[name] ?? Name()
            state.isDue = false
            state.asked = now
            state.waitingSince = state.waitingSince ?? now
            names[name] = state
            runningLookups += 1
            return Lookup(name: name, start: now)
        }
    }

    /// Returns the addresses that belong in the file, by name.
    func entries(at now: Instant) -> [String: [String]] {
        var entries: [String: [String]] = [:]
        let needsPlaceholders = !hasPodman || now < lastPull + Self.placeholderTime
        for (name, state) in names {
            let known = addresses[name]
            let isSilent = state.isOverdue(at: now) && hasDemand(at: now)
            let isHeld = isHolding(at: now) && state.isCovered && state.failures == 0
            if let known, !known.isEmpty {
                let stays = name == Self.dockerHub
                if stays || isSilent || state.isUnconfirmed || isHeld { entries[name] = known }
            } else if needsPlaceholders {
                let isStillSilent = state.wasSilent && state.isUnconfirmed
                if state.hasTimedOut || isStillSilent || known != nil && isSilent {
                    entries[name] = [Self.placeholder]
                }
            }
        }
        return entries
    }

    /// Whether the DNS may be about to contradict an entry.
    func awaitsConfirmation(at now: Instant) -> Bool {
        names.contains { name, state in
            let hasEntry = hasAddress(name) ? name != Self.dockerHub : state.wasSilent
            return hasEntry && state.isUnconfirmed && !state.isOverdue(at: now)
        }
    }

    /// Whether entries stay for a running command.
    func isHolding(at now: Instant) -> Bool { pullStart.map { now < $0 + Self.holdTime } ?? false }

    /// Whether the decisions can change within seconds, without an event.
    var isWaiting: Bool { names.values.contains { $0.waitingSince != nil } }

    // MARK: details

    private var watchedNames: [String] { names.keys.filter(isWatched) }
    private var refreshInterval: Duration { Self.idleInterval * max(watchedNames.count, 1) }

    /// Whether a name is looked up at each pull.
    private func isWatched(_ name: String) -> Bool {
        addresses[name] != nil || names[name]?.isExpected == true || names[name]?.isUsed == true
    }

    private func hasDemand(at now: Instant) -> Bool { now < lastDemand + Self.demandTime }

    private func hasAddress(_ name: String) -> Bool { addresses[name]?.isEmpty == false }

    private func hasAPIClient(at now: Instant) -> Bool {
        lastAPIPull.map { now < $0 + Self.apiClientTime } ?? false
    }

    /// On an idle machine, failures that keep recurring are one outage.
    private func continuesOutage(at now: Instant) -> Bool {
        guard let outage else { return false }
        let isIdle = lastPull <= outage.lastReport && !hasAPIClient(at: now)
        return isReported(at: now) || isIdle && now < outage.lastReport + Self.idleInterval
    }

    private func isReported(at now: Instant) -> Bool {
        outage.map { now < $0.lastReport + Self.reportTime } ?? false
    }

    private func needsRefresh(_ state: Name, at now: Instant) -> Bool {
        guard state.isExpected else { return false }
        guard let asked = state.asked else { return true }
        guard state.failures > 0 else { return now >= asked + refreshInterval }
        // The network of a machine that boots is ready a moment later.
        let retry = Self.firstRetry * (1 << min(state.failures - 1, 20))
        let shortest = hasDemand(at: now) ? Self.firstRetry : Self.slowRetry
        return now >= asked + min(max(retry, shortest), refreshInterval)
    }

    /// Returns when the latest silence has begun that is more than a slow answer.
    private func startOfSilence(at now: Instant) -> Instant? {
        let silent = names.values.filter { $0.hasTimedOut || isReported(at: now) && $0.isOverdue(at: now) }
        return silent.compactMap(\.waitingSince).max()
    }

    /// The watched names take turns separately, so that the many others do not delay them.
    private mutating func takeProbes(at now: Instant) -> [String] {
        // A resolver with long timeouts would notice the DNS's return late.
        let silent = names.filter { $1.waitingSince.map { now >= $0 + Self.probeInterval } ?? false }.keys
        guard hasDemand(at: now), !silent.isEmpty, lastProbe.map({ now >= $0 + Self.probeInterval }) ?? true
        else { return [] }
        lastProbe = now
        return leastRecentlyAsked(among: silent.filter(isWatched))
            + leastRecentlyAsked(among: silent.filter { !isWatched($0) })
    }

    /// Returns at most one name.
    private func leastRecentlyAsked(among candidates: [String]) -> [String] {
        let sorted = candidates.sorted()
        let unasked = sorted.first { names[$0]?.asked == nil }
        let oldest = sorted.compactMap { name in names[name]?.asked.map { ($0, name) } }.min { $0 < $1 }
        return (unasked ?? oldest?.1).map { [$0] } ?? []
    }

    /// The DNS has returned, so the other silent names lose their entries and are looked up again.
    private mutating func endSilence(at now: Instant) {
        for name in names.keys { names[name]?.wasSilent = false }
        for (name, state) in names where state.isOverdue(at: now) {
            names[name]?.giveUp(at: now)
            names[name]?.isDue = true
        }
    }
}
