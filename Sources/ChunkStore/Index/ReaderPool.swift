import Support
import Synchronization

/// A pool of read connections to the index, created on demand. Each is used by one thread at a time.
package final class ReaderPool: Sendable {
    private struct Idle {
        var connections: [SQLiteConnection] = []
        /// The connections used for full index scans.
        var walking: [SQLiteConnection] = []
        /// Incremented when the index file is replaced. Older connections are discarded.
        var generation = 0
    }
    /// The idle connections, or nil once the pool is closed.
    private let idle = Mutex<Idle?>(Idle())
    /// Held while connecting, so that the database file and its log belong to the same index.
    private let making = Mutex(())
    private let pool: BlockingPool
    private let make: @Sendable () throws(StoreError) -> SQLiteConnection
    let indexRepair: IndexRepair

    package init(
        on pool: BlockingPool, indexRepair: IndexRepair,
        make: @escaping @Sendable () throws(StoreError) -> SQLiteConnection
    ) {
        self.pool = pool
        self.indexRepair = indexRepair
        self.make = make
    }

    /// Runs `body` with a connection on a pool thread. Runs it again if the index had to be rebuilt.
    package func read<Result: Sendable>(
        _ body: @escaping @Sendable (SQLiteConnection) throws -> Result
    ) async throws -> Result {
        try await indexRepair.repairing { try await pool.run { try self.readHere(body) } }
    }

    /// Like `read`, but on the calling thread, which must be allowed to block. The caller handles corruption.
    ///
    /// - Parameter isStep: whether this is a step of a full scan in name order. Such a scan revisits pages,
    ///   so it gets a larger page cache until `endWalk`.
    package func readHere<Result>(
        isStep: Bool = false, _ body: (SQLiteConnection) throws -> Result
    ) throws -> Result {
        let (reused, generation) = try idle.withLock { idle throws(StoreError) -> (SQLiteConnection?, Int) in
            guard let generation = idle?.generation else { throw .closed }
            return (isStep ? idle?.walking.popLast() : idle?.connections.popLast(), generation)
        }
        let connection = try reused ?? connect()
        if isStep, reused == nil { try connection.run("PRAGMA cache_size = -8192") }
        defer {
            idle.withLock { idle in
                guard idle?.generation == generation else { return }
                if isStep { idle?.walking.append(connection) } else { idle?.connections.append(connection) }
            }
        }
        return try body(connection)
    }

    /// Frees the memory used by full scans, and the pages that other idle connections have cached meanwhile.
    func endWalk() {
        let old = idle.withLock { idle -> [SQLiteConnection] in
            for connection in idle?.connections ?? [] { connection.releaseMemory() }
            defer { idle?.walking = [] }
            return idle?.walking ?? []
        }
        withExtendedLifetime(old) {}
    }

    private func connect() throws(StoreError) -> SQLiteConnection {
        try making.withLock { _ throws(StoreError) -> SQLiteConnection in
            let connection = try make()
            // The first read opens the log.
            _ = try connection.schemaVersion()
            return connection
        }
    }

    /// Runs `replace`, which replaces the index file, and then discards all connections.
    func renew(_ replace: () throws -> Void) throws {
        let old = try making.withLock { _ -> [SQLiteConnection] in
            try replace()
            return idle.withLock { idle -> [SQLiteConnection] in
                defer { idle = idle.map { Idle(generation: $0.generation + 1) } }
                return idle?.connections ?? []
            }
        }
        withExtendedLifetime(old) {}
    }

    /// Closes all connections. Later reads throw `StoreError.closed`.
    package func close() { idle.withLock { $0 = nil } }
}
