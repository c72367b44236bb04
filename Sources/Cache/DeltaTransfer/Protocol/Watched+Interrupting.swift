import Support

extension Watched {
    /// Runs `body`, and cancels it when the value meets the condition.
    /// - Returns: nil if `body` was interrupted.
    func interrupting<Result: Sendable>(
        when condition: @escaping @Sendable (Value) -> Bool,
        _ body: @escaping @Sendable () async throws -> Result
    ) async throws -> Result? {
        try await withThrowingTaskGroup(of: Result?.self) { group in
            defer { group.cancelAll() }
            group.addTask { try await body() }
            group.addTask {
                try await self.wait(until: condition)
                return nil
            }
            return try await group.next() ?? nil
        }
    }
}
