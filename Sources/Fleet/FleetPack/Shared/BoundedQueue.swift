import Support

/// Passes elements from tasks that wait while it is full to one consumer.
final class BoundedQueue<Element: Sendable>: Sendable {
    enum Event: Sendable {
        case element(Element)
        case timeout
        case end
    }

    private struct State: Sendable {
        var elements: [Element] = []
        var result: Result<Void, any Error>?
    }

    private let state = Watched(State())

    /// Waits until the queue is empty, and appends the elements together.
    func send(_ elements: [Element]) async throws {
        var isSent = false
        while !isSent {
            _ = try await state.wait { $0.elements.isEmpty }
            isSent = state.update { state in
                guard state.elements.isEmpty else { return false }
                state.elements = elements.reversed()
                return true
            }
        }
    }

    /// Runs a producer, whose end or error follows its elements.
    func start(_ producer: @escaping @Sendable () async throws -> Void) -> Task<Void, Never> {
        Task {
            do {
                try await producer()
                state.update { $0.result = .success(()) }
            } catch {
                state.update { $0.result = .failure(error) }
            }
        }
    }

    func receive(within timeout: Duration? = nil) async throws -> Event {
        let result = try await state.wait(within: timeout) { !$0.elements.isEmpty || $0.result != nil }.result
        if let element = state.update({ $0.elements.popLast() }) { return .element(element) }
        guard let result else { return .timeout }
        try result.get()
        return .end
    }
}
