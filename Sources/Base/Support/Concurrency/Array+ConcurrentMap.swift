extension Array where Element: Sendable {
    /// Like `map`, with several calls in progress. The first error cancels the others.
    package func concurrentMap<Value: Sendable>(
        atOnce: Int, _ transform: @escaping @Sendable (Element) async throws -> Value
    ) async throws -> [Value] {
        try await withThrowingTaskGroup(of: (Int, Value).self) { tasks in
            var results = [Value?](repeating: nil, count: count)
            for (index, element) in enumerated() {
                if index >= atOnce, let (done, value) = try await tasks.next() { results[done] = value }
                tasks.addTask { (index, try await transform(element)) }
            }
            for try await (done, value) in tasks { results[done] = value }
            return results.compactMap(\.self)
        }
    }
}
