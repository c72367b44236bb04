import Glibc
import Support
import Synchronization

/// Gives the registries entries in /etc/hosts while docker would otherwise wait for a silent DNS server
/// (Sources/Node/client-nodes.md, "Entries in /etc/hosts"). It passes events to a `HostsPlan`, and carries out its decisions.
package struct HostsKeeper {
    private enum Event {
        case command(DockerCommands.Command)
        case signals(Set<String>)
        case answer(HostsPlan.Answer, HostsPlan.Lookup, at: ContinuousClock.Instant)
    }

    /// The longest time between two steps, each of which notices changed files.
    private static let idlePause = Duration.seconds(5)
    private static let waitingPause = Duration.milliseconds(200)
    private static let holdingPause = Duration.milliseconds(10)
    /// docker may have read /etc/hosts for a container whose copy it has not written yet.
    private static let copyDelay = Duration.seconds(1)
    /// Limits the work that a local user can cause with signals, in microseconds.
    private static let signalPause: UInt32 = 50_000
    private static let podmanPaths = ["/usr/bin/podman", "/usr/local/bin/podman"]
    /// Whether the entries have been removed for good. It also serializes the changes of the file.
    private static let isStopped = Mutex(false)

    private let log: (String) -> Void
    private let inbox = Monitor<[Event]>([])
    private let programs: OpenWatch
    private var plan = HostsPlan(addresses: HostsState.addresses, at: .now)
    private var file = HostsFile()
    private var settings: ProxySettings?
    private var settingsStamp: String?
    private var savedAddresses: [String: [String]]
    private var commands: [pid_t] = []
    private var copiesDue: ContinuousClock.Instant? = .now
    private var lastFailure: String?

    /// Starts to watch, and removes the entries that an earlier run has left. Blocks.
    package init(log: @escaping (String) -> Void) throws {
        self.log = log
        savedAddresses = plan.addresses
        programs = try OpenWatch(DockerCommands.programs)
        let signals = try OpenWatch([HostsSignals.directory])
        try Thread(name: "commands") { [inbox, programs, initial = DockerCommands()] in
            var commands = initial
            while true {
                commands.search(after: programs) { command in inbox.update { $0.append(.command(command)) } }
            }
        }.detach()
        try Thread(name: "signals") { [inbox] in
            while true {
                let names = signals.next()
                inbox.update { $0.append(.signals(names)) }
                usleep(Self.signalPause)
            }
        }.detach()
        step([])
    }

    /// Removes the entries, and keeps `run` from writing them again. A unit that is masked while it runs loses its
    /// `ExecStopPost`. Blocks.
    package static func stop() throws {
        try isStopped.withLock { isStopped in
            isStopped = true
            try HostsState.removeEntries()
        }
    }

    /// Blocks until the process ends.
    package mutating func run() -> Never {
        while true {
            let deadline = monotonicNanoseconds() + UInt64(pause / .nanoseconds(1))
            let events: [Event] = inbox.wait { events in
                guard !events.isEmpty || monotonicNanoseconds() >= deadline else { return .until(deadline) }
                return .done(exchange(&events, with: []))
            }
            step(events)
        }
    }

    private var pause: Duration {
        if plan.isHolding(at: .now) { return Self.holdingPause }
        return plan.isWaiting || copiesDue != nil ? Self.waitingPause : Self.idlePause
    }

    private mutating func step(_ events: [Event]) {
        configure()
        for event in events { take(event) }
        if !commands.contains(where: DockerCommands.isRunning) || !plan.isHolding(at: .now) {
            commands = []
            plan.endPull()
        }
        let now = ContinuousClock.now
        let lookups = plan.takeLookups(at: now)
        // A command that has just started leaves little time, so the file comes first.
        publish(plan.entries(at: now), isUnconfirmed: plan.awaitsConfirmation(at: now))
        for lookup in lookups { start(lookup) }
        programs.renew()
        // This reads the changed file before the next command needs it.
        _ = try? file.read()
        guard plan.addresses != savedAddresses, !plan.awaitsConfirmation(at: now) else { return }
        savedAddresses = plan.addresses
        do { try HostsState.save(savedAddresses) } catch { report("\(error)") }
    }

    /// Names with an entry of the user are left alone.
    private mutating func configure() {
        let stamp = ProxySettings.Restart.stamp(of: ProxySettings.path)
        if stamp != settingsStamp {
            settingsStamp = stamp
            settings = ProxySettings.read(from: ProxySettings.path)
            file.registries.formUnion((settings?.hostNames ?? []) + plan.addresses.keys)
            HostsSignals.prepare(registries: file.registries)
        }
        plan.hasPodman = Self.podmanPaths.contains { access($0, F_OK) == 0 }
        // `publish` reports a file that cannot be read.
        let users = (try? file.read())?.otherNames ?? []
        plan.configure(
            expected: (settings?.offlineHosts ?? []).filter { !users.contains($0) },
            others: (settings?.outageHosts ?? []).filter { !users.contains($0) },
            immediate: settings?.immediateHosts)
    }

    private mutating func take(_ event: Event) {
        switch event {
        case .command(let command):
            commands.append(command.process)
            plan.startPull(from: command.hosts, at: .now)
        case .answer(let answer, let lookup, let time):
            plan.record(answer, to: lookup, at: time)
        case .signals(let names):
            for name in names.sorted() {
                switch name {
                case HostsSignals.outage: plan.reportOutage(at: .now)
                case HostsSignals.pull: plan.startPull(at: .now)
                default: plan.noteUse(of: name, at: .now)
                }
            }
        }
    }

    private mutating func publish(_ entries: [String: [String]], isUnconfirmed: Bool) {
        if isUnconfirmed { HostsSignals.setUnconfirmed(true) }
        do {
            try Self.isStopped.withLock { isStopped in
                guard !isStopped else { return }
                if try file.write(entries) { copiesDue = .now + Self.copyDelay }
                guard let due = copiesDue, .now >= due, !isUnconfirmed else { return }
                HostsState.cleanCopies(keeping: entries, settings: settings)
                copiesDue = nil
            }
        } catch {
            copiesDue = nil
            report("\(error)")
        }
        if !isUnconfirmed { HostsSignals.setUnconfirmed(false) }
    }

    private mutating func start(_ lookup: HostsPlan.Lookup) {
        do {
            try Thread(name: "lookup") { [inbox] in
                let answer = HostsPlan.Answer(CurrentAddresses.ask(for: lookup.name))
                inbox.update { $0.append(.answer(answer, lookup, at: .now)) }
            }.detach()
        } catch {
            plan.record(.failed, to: lookup, at: lookup.start)
            report("\(error)")
        }
    }

    private mutating func report(_ failure: String) {
        if failure != lastFailure { log(failure) }
        lastFailure = failure
    }
}

extension HostsPlan.Answer {
    init(_ answer: CurrentAddresses.Answer) {
        switch answer {
        case .failed: self = .failed
        case .unavailable: self = .unsuitable
        case .none: self = .addresses([])
        // docker treats a registry on loopback as insecure, which an outdated entry must never cause.
        case .found(let found) where found.contains(where: \.isLoopback): self = .unsuitable
        case .found(let found):
            self = .addresses(Set(found.compactMap { $0.socketAddress(port: 0)?.ipAddress }).sorted())
        }
    }
}
