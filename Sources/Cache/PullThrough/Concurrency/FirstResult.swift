/// Runs two operations at once, returns the result of the one that ends first, and cancels the other.
func firstResult<Value: Sendable>(
    of first: @escaping @Sendable () async throws -> Value,
    or second: @escaping @Sendable () async throws -> Value
) async throws -> Value {
    try await withThrowingTaskGroup(of: Value.self) { group in
        group.addTask(operation: first)
        group.addTask(operation: second)
        defer { group.cancelAll() }
        guard let value = try await group.next() else { throw CancellationError() }
        return value
    }
}
