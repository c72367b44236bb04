import CSQLite

/// One connection to a SQLite database, used by one thread at a time.
// Unchecked: connections are handed from thread to thread under a lock, never shared; SQLite itself is
// opened without its own mutexes for that reason.
package final class SQLiteConnection: @unchecked Sendable {
    private let handle: OpaquePointer
    private var statements: [String: SQLiteStatement] = [:]
    package let path: String
    /// Retained for as long as SQLite may call the VFS.
    let files: DatabaseFiles
    private var watch: StartupMonitor?

    /// Opens the database at `path`, creating it if `writable` is true.
    package init(path: String, writable: Bool, files: DatabaseFiles) throws(StoreError) {
        var handle: OpaquePointer?
        let access = writable ? SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE : SQLITE_OPEN_READWRITE
        let code = sqlite3_open_v2(path, &handle, access | SQLITE_OPEN_NOMUTEX, files.name)
        guard let handle, code == SQLITE_OK else {
            let message = handle.map { String(cString: sqlite3_errmsg($0)) } ?? "out of memory"
            sqlite3_close_v2(handle)
            if code & 0xff == SQLITE_FULL { throw .noSpace }
            throw .database(code: code, message: message, doing: "opening \(path)")
        }
        self.handle = handle
        self.path = path
        self.files = files
        sqlite3_extended_result_codes(handle, 1)
        sqlite3_busy_timeout(handle, 10_000)
        // Sorting must not create temporary files that the store does not know about.
        try run("PRAGMA temp_store = MEMORY")
        if !writable { try run("PRAGMA query_only = 1") }
    }

    deinit {
        statements.removeAll()
        sqlite3_close_v2(handle)
    }

    /// Returns a prepared statement that is ready to be bound. Statements are cached per connection.
    package func prepared(_ sql: String) throws(StoreError) -> SQLiteStatement {
        if let statement = statements[sql] { return statement }
        let statement = try SQLiteStatement(sql, on: self, handle: handle)
        statements[sql] = statement
        return statement
    }

    /// Runs statements that have no parameters and return no rows.
    package func run(_ sql: String) throws(StoreError) {
        let code = sqlite3_exec(handle, sql, nil, nil, nil)
        guard code == SQLITE_OK else { throw error(code, doing: sql) }
    }

    /// Runs one statement with values bound to its parameters in order.
    package func run(_ sql: String, _ values: SQLValue...) throws(StoreError) {
        let statement = try prepared(sql)
        defer { statement.reset() }
        try statement.bind(values)
        while try statement.step() {}
    }

    /// Returns the first result row, decoded by `read`, or nil if there is none.
    package func first<Row>(
        _ sql: String, _ values: SQLValue..., read: (SQLiteStatement) throws(StoreError) -> Row
    ) throws(StoreError) -> Row? {
        let statement = try prepared(sql)
        defer { statement.reset() }
        try statement.bind(values)
        return try statement.step() ? try read(statement) : nil
    }

    /// Returns all result rows, decoded by `read`.
    package func all<Row>(
        _ sql: String, _ values: SQLValue..., read: (SQLiteStatement) throws(StoreError) -> Row
    ) throws(StoreError) -> [Row] {
        let statement = try prepared(sql)
        defer { statement.reset() }
        try statement.bind(values)
        var rows: [Row] = []
        while try statement.step() { rows.append(try read(statement)) }
        return rows
    }

    /// Runs `body` in a transaction, which is rolled back if `body` throws.
    func transaction<Result>(_ body: () throws -> Result) throws -> Result {
        try run("BEGIN IMMEDIATE")
        do {
            let result = try body()
            try run("COMMIT")
            return result
        } catch {
            if isInTransaction { try? run("ROLLBACK") }
            throw error
        }
    }

    /// The row ID of the last insertion on this connection.
    package var lastInsertedRow: Int64 { sqlite3_last_insert_rowid(handle) }
    /// False after an error that made SQLite roll the whole transaction back.
    var isInTransaction: Bool { sqlite3_get_autocommit(handle) == 0 }
    /// Rows that the last statement changed.
    package var changedRows: Int { Int(sqlite3_changes(handle)) }

    /// The number of rows changed since the connection was opened, including by triggers.
    var totalChanges: Int { Int(sqlite3_total_changes(handle)) }

    /// Lets long statements report progress to `watch` and be canceled by it. Nil removes the monitor.
    func setWatch(_ watch: StartupMonitor?) {
        self.watch = watch
        guard let watch else { return sqlite3_progress_handler(handle, 0, nil, nil) }
        // 100,000 SQLite VM instructions take a few milliseconds.
        sqlite3_progress_handler(
            handle, 100_000,
            { context in
                guard let context else { return 0 }
                return Unmanaged<StartupMonitor>.fromOpaque(context).takeUnretainedValue().continues() ? 0 : 1
            }, Unmanaged.passUnretained(watch).toOpaque())
    }

    /// Frees the connection's cache of database pages.
    func releaseMemory() { sqlite3_db_release_memory(handle) }

    /// Interrupts the running statement. This is the only method that another thread may call.
    func interrupt() { sqlite3_interrupt(handle) }

    func error(_ code: Int32, doing: String) -> StoreError {
        if code & 0xff == SQLITE_FULL { return .noSpace }
        return .database(code: code, message: String(cString: sqlite3_errmsg(handle)), doing: doing)
    }
}
