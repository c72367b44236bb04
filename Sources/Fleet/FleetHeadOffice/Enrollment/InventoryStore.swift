import Access
import FleetModel
import FleetProblems
import FleetSite
import Glibc
import Logging
import NodeTrust
import Problems
import Support
import Synchronization

/// The inventory of a head office, kept in a journal of changes. A change takes effect after it is durable.
package final class InventoryStore: SiteLogins, InventorySource {
    private struct State {
        var index: InventoryIndex
        var generation = 0
        var digest: [UInt8]?
        /// The changes since the journal was rewritten. Nil if it may be missing or end with a partial line.
        var appends: Int?
    }

    /// Why the journal could not be read. If set, no site can log in and nothing can be changed.
    package let failure: String?
    let refusals: RefusalStore
    let recovery: RecoveryStore
    private let file: StateFile
    private let logger: Logger
    private let state: Mutex<State>
    private let writing = AsyncMutex()

    package init(directory: String, logger: Logger) async {
        let file = StateFile("\(directory)/inventory.jsonl", usesReserve: true)
        var inventory = Inventory()
        var problem: Problem?
        do {
            if let bytes = try await file.load() { inventory = try Inventory(parsing: bytes) }
        } catch {
            problem = Problem(.siteListUnreadable, ["file": file.path, "reason": "\(error)"])
        }
        logger.problems.set(problem, for: .node("site list"))
        self.file = file
        failure = problem?.description
        self.logger = logger
        refusals = await RefusalStore(directory: directory, logger: logger)
        recovery = await RecoveryStore(directory: directory, logger: logger)
        state = Mutex(State(index: InventoryIndex(inventory)))
    }

    package var isEmpty: Bool { read(\.inventory.isEmpty) }

    /// Counts the changes.
    var generation: Int { state.withLock { $0.generation } }

    package var directory: SiteDirectory {
        var directory = state.withLock { $0.index.directory }
        directory.failure = failure
        return directory
    }

    /// All records, including the sites' secrets. Check `failure` first.
    package var exported: [UInt8] { read(\.inventory).encoded }

    /// The SHA-256 of `exported`.
    package var digest: [UInt8] {
        let before = state.withLock { $0 }
        if let digest = before.digest { return digest }
        let digest = SHA256.hash(before.index.inventory.encoded)
        state.withLock { if $0.generation == before.generation { $0.digest = digest } }
        return digest
    }

    /// Merges the records that another node or a backup has exported, and raises an alarm for each conflict.
    package func merge(_ bytes: [UInt8]) async throws {
        let other = try Inventory(parsing: bytes)
        try await merge { _ in other }
    }

    /// Merges the records that `body` returns in the same way.
    func merge(_ body: (InventoryIndex) throws -> Inventory) async throws {
        var alarms: [Problem] = []
        try await save { index in
            let merge = InventoryMerge(try body(index), into: index)
            alarms = merge.alarms
            return merge.change
        }
        for alarm in alarms { logger.problems.record(alarm) }
    }

    /// Returns the site's name and the node's key for a node's bearer token.
    package func site(forToken token: String) -> (site: String, node: String)? {
        let hash = SiteToken.hash(of: token)
        return read { index in
            guard let member = index.members(.credential(hash)).first,
                !index.isSuspended(node: member.node.key)
            else { return nil }
            return index.site(id: member.site).map { ($0.name, member.node.key) }
        }
    }

    /// Runs `body` on a snapshot, outside the lock that logins need.
    func read<Value>(_ body: (InventoryIndex) throws -> Value) rethrows -> Value {
        try body(state.withLock { $0.index })
    }

    func checkReadable() throws(CommandFailure) {
        if let failure { throw CommandFailure(.unavailable, failure) }
    }

    /// Saves and applies the records that `body` has edited. Updates run one at a time.
    /// - Returns: whether anything changed.
    @discardableResult
    func update(_ body: (InventoryIndex) throws -> Inventory) async throws -> Bool {
        try await save { $0.entries(saving: try body($0), now: Int64(time(nil))) }
    }

    @discardableResult
    private func save(_ body: (InventoryIndex) throws -> Inventory) async throws -> Bool {
        try checkReadable()
        return try await writing.locked {
            let change = try read(body)
            guard !change.isEmpty else { return false }
            let appends = try await StateFile.onThread { try self.write(change) }
            state.withLock {
                $0.index.merge(change)
                $0.generation += 1
                $0.appends = appends
                $0.digest = nil
            }
            return true
        }
    }

    /// Blocks. Returns the new value of `State.appends`.
    private func write(_ change: Inventory) throws -> Int {
        var (inventory, appends) = state.withLock { ($0.index.inventory, $0.appends.take()) }
        let descriptor = open(file.path, O_WRONLY | O_APPEND | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        func rewrite() throws -> Int {
            inventory.merge(change)
            try file.write(inventory.encoded)
            return 0
        }
        guard descriptor >= 0, let appends, appends < inventory.count + 100 else { return try rewrite() }
        var code = change.encoded.withUnsafeBytes { writeAll($0, to: descriptor) }
        if code == 0, fdatasync(descriptor) != 0 { code = errno }
        // Only a whole file can be saved through the reserve.
        if code == ENOSPC || code == EDQUOT { return try rewrite() }
        guard code == 0 else {
            throw CommandFailure(.inputOutput, "cannot write \(file.path): \(ErrorMessage.system(code))")
        }
        return appends + 1
    }
}
