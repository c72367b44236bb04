import Support

extension IndexRecovery {
    /// Checks every page of the index and rebuilds the index if it is corrupt. Tables are checked one at a
    /// time to keep read transactions short.
    ///
    /// - Parameters:
    ///   - thread: the pool that does the reading.
    ///   - interruption: cancels the check, since a large table takes long on a low-priority thread.
    /// - Returns: a description of the corruption, or nil if the index is intact.
    /// - Throws: the reason why a suspect index could not be rebuilt. Neither the index nor content can be
    ///   checked then.
    func checkIndex(
        on thread: BlockingPool, until interruption: QueryInterrupter = QueryInterrupter()
    ) async throws -> String? {
        if let refusal = index.suspectReason { throw refusal }
        let seen = index.readers.indexRepair.times
        do {
            let tables = try await thread.run { try self.index.readers.readHere { try $0.tables() } }
            for table in tables {
                let finding = try await thread.run {
                    try self.index.readers.readHere { connection in
                        try interruption.run(connection) {
                            try $0.first("PRAGMA quick_check('\(table)')") { $0.text(0) ?? "" }
                        }
                    }
                }
                if let finding, finding != "ok" {
                    throw StoreError.database(
                        code: 11, message: finding, doing: "checking the table \(table)")
                }
            }
            return nil
        } catch let error as StoreError where error.isDamagedDatabase {
            if try await !index.readers.indexRepair.repair(error, since: seen) {
                environment.logger.critical("the index is corrupt", metadata: ["reason": "\(error)"])
            }
            return "\(error)"
        }
    }
}

extension SQLiteConnection {
    fileprivate func tables() throws(StoreError) -> [String] {
        try all("SELECT name FROM sqlite_schema WHERE type = 'table'") { $0.text(0) ?? "" }
    }
}
