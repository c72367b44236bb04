import Glibc
import Support
import Synchronization
import Upstream

/// Keeps the current addresses of the site's registries in /etc/hosts. The docker command and dockerd resolve a registry's
/// name before each pull, even with a proxy, and would otherwise wait for a DNS server behind a dead link
/// (Sources/Node/client-nodes.md).
package struct HostsKeeper {
    package static let stateDirectory = "/var/lib/edgenode-hosts"
    /// The last known addresses, for a start without the link.
    private static let savedAddresses = StateFile(stateDirectory + "/addresses.json")
    private static let pause = Duration.seconds(5)
    /// dockerd 20.10 to 27 resolves this name, but nothing pulls from it, so its changing addresses do not matter.
    private static let dockerHub = "docker.io"
    /// Whether the entries have been removed for good. It also serializes the changes of the file.
    private static let isStopped = Mutex(false)

    private let log: (String) -> Void
    private let watcher = inotify_init1(Int32(IN_NONBLOCK | IN_CLOEXEC))
    private var schedule = LookupSchedule()
    private var addresses: [String: [String]]
    private var lastFailure: String?

    package init(log: @escaping (String) -> Void) {
        self.log = log
        addresses = (try? Self.savedAddresses.read([String: [String]].self)) ?? [:]
    }

    /// Removes the entries, and keeps `run` from writing them again. A unit that is masked while it runs loses its
    /// `ExecStopPost`. Blocks.
    package static func stop() throws {
        try isStopped.withLock { isStopped in
            isStopped = true
            let entries = try HostsEntries.read()
            if !entries.own.isEmpty { try replaceFile(with: entries.text(with: [:])) }
        }
    }

    /// Blocks until the process ends.
    package mutating func run() -> Never {
        while true {
            let names = synchronize()
            for name in schedule.takeDue(of: names, at: .now) {
                lookUp(name)
                synchronize()
            }
            // Without a watch, only frequent lookups keep the entries current.
            if waitForUse() ?? true { schedule.noteUse(at: .now) }
        }
    }

    private mutating func lookUp(_ name: String) {
        let previous = addresses[name]
        switch CurrentAddresses.ask(for: name) {
        case .failed: return schedule.record(.failed, for: name, at: .now)
        case .none: addresses[name] = nil
        case .found(let found):
            // docker treats a registry on loopback as insecure.
            let texts = found.filter { !$0.isLoopback }.compactMap { $0.socketAddress(port: 0)?.ipAddress }
            addresses[name] = texts.isEmpty ? nil : Set(texts).sorted()
        }
        let isChanged = addresses[name] != previous
        schedule.record(isChanged && name != Self.dockerHub ? .changed : .unchanged, for: name, at: .now)
        guard isChanged else { return }
        do { try Self.savedAddresses.write(JSONCoding.encode(addresses)) } catch { report("\(error)") }
    }

    /// Writes the known addresses to /etc/hosts, unless it has them. Blocks.
    /// - Returns: the names to keep, which are those that have no entry of the user.
    @discardableResult
    package mutating func synchronize() -> [String] {
        do {
            let entries = try HostsEntries.read()
            let wanted = ProxySettings.read(from: ProxySettings.path)?.offlineHosts ?? []
            let names = wanted.filter { !entries.otherNames.contains($0) }
            let own = addresses.filter { names.contains($0.key) }
            try Self.isStopped.withLock { isStopped in
                if !isStopped, own != entries.own { try Self.replaceFile(with: entries.text(with: own)) }
            }
            return names
        } catch {
            report("\(error)")
            return []
        }
    }

    /// Keeps the file's mode, and a symbolic link to it.
    private static func replaceFile(with text: [UInt8]) throws {
        var status = stat()
        guard stat(HostsEntries.path, &status) == 0, let resolved = realpath(HostsEntries.path, nil) else {
            throw TextFileError.unreadable(HostsEntries.path, code: errno)
        }
        defer { free(resolved) }
        let path = String(cString: resolved)
        let file = try AtomicFile(path, mode: 0o644, temporarySuffix: ".edgenode")
        fchmod(file.descriptor, status.st_mode & 0o777)
        let code = text.withUnsafeBytes { writeAll($0, to: file.descriptor) }
        guard code == 0 else {
            throw CommandFailure(.cannotCreate, "cannot write \(path): \(ErrorMessage.system(code))")
        }
        try file.commit()
    }

    /// Sleeps, and returns whether another program has opened /etc/hosts meanwhile, or nil if that cannot be watched.
    private func waitForUse() -> Bool? {
        // The file may have been replaced, and this process has opened it too.
        let isWatched = inotify_add_watch(watcher, HostsEntries.path, UInt32(IN_OPEN)) >= 0
        var discarded = [UInt8](repeating: 0, count: 4096)
        while read(watcher, &discarded, discarded.count) > 0 {}
        var events = [pollfd(fd: watcher, events: Int16(POLLIN), revents: 0)]
        let isUsed = StreamSocket.wait(for: &events, until: .now + Self.pause)
        // This limits the work on a machine that resolves names all the time.
        if isUsed { usleep(200_000) }
        return isWatched ? isUsed : nil
    }

    private mutating func report(_ failure: String) {
        if failure != lastFailure { log(failure) }
        lastFailure = failure
    }
}
