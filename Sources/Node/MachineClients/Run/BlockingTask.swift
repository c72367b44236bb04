import Support

/// Asynchronous work for which a setup's own thread waits. It starts at once.
struct BlockingTask<Value: Sendable> {
    private let result = Monitor<Result<Value, any Error>?>(nil)

    init(_ work: @escaping @Sendable () async throws -> Value) {
        Task { [result] in
            let outcome: Result<Value, any Error>
            do { outcome = .success(try await work()) } catch { outcome = .failure(error) }
            result.update { $0 = outcome }
        }
    }

    /// Returns nil if the work has not ended by the deadline.
    func result(until deadline: ContinuousClock.Instant) -> Result<Value, any Error>? {
        let end = monotonicNanoseconds() + UInt64(max(0, (deadline - .now) / .nanoseconds(1)))
        return result.wait { $0 != nil || monotonicNanoseconds() >= end ? .done($0) : .until(end) }
    }

    func value() throws -> Value { try result.wait { $0.map { .done($0) } ?? .until(nil) }.get() }
}
