import Synchronization

/// Limits the memory that concurrent requests use for large inputs. Reservations are granted in the order of arrival; one
/// that exceeds the capacity is granted when no other is left.
///
/// A task must not wait for a budget while it holds a reservation of the same budget.
package final class MemoryBudget: Sendable {
    /// For parsing zip directories, go.mod files, version lists, git trees and stored manifests.
    package static let parsing = MemoryBudget(capacity: 128 << 20)
    /// For go.mod files, version lists and manifests while they arrive from an upstream.
    package static let downloads = MemoryBudget(capacity: 64 << 20)
    /// For the entry tables of zips that are verified while they arrive.
    package static let zipTables = MemoryBudget(capacity: 64 << 20)

    /// Inputs up to this size need no reservation, so ordinary ones never wait for large ones.
    package static let smallInputSize: Int64 = 256 << 10
    /// The maximum ratio of parsed data size to input size.
    private static let expansion: Int64 = 16

    /// Reserved memory. It is returned by `release`, or else when the reservation is deallocated.
    package final class Reservation: Sendable {
        private let budget: MemoryBudget
        private let size: Atomic<Int64>

        fileprivate init(_ size: Int64, of budget: MemoryBudget) {
            self.budget = budget
            self.size = Atomic(size)
        }

        deinit { release() }

        package func release() { budget.release(size.exchange(0, ordering: .relaxed)) }
    }

    private struct State {
        var available: Int64
        var waiting: [(size: Int64, continuation: CheckedContinuation<Void, Never>)] = []

        mutating func reserve(_ size: Int64) -> Bool {
            guard waiting.isEmpty, size <= available else { return false }
            available -= size
            return true
        }
    }

    private let capacity: Int64
    private let state: Mutex<State>

    /// - Parameter capacity: in bytes.
    package init(capacity: Int64) {
        self.capacity = capacity
        state = Mutex(State(available: capacity))
    }

    /// How many tasks wait for a reservation.
    var waitingCount: Int { state.withLock { $0.waiting.count } }

    /// Waits until `size` bytes are available.
    package func reserve(_ size: Int64) async -> Reservation {
        let size = min(size, capacity)
        await withCheckedContinuation { (continuation: CheckedContinuation<Void, Never>) in
            let isGranted = state.withLock { state in
                if state.reserve(size) { return true }
                state.waiting.append((size, continuation))
                return false
            }
            if isGranted { continuation.resume() }
        }
        return Reservation(size, of: self)
    }

    /// - Returns: nil if `size` bytes are not available now.
    package func reserveIfAvailable(_ size: Int64) -> Reservation? {
        state.withLock { $0.reserve(size) } ? Reservation(size, of: self) : nil
    }

    /// Reserves the memory for parsing `size` bytes. Returns nil for a small input.
    package func reserve(forInputOf size: Int64) async -> Reservation? {
        size > Self.smallInputSize ? await reserve(size * Self.expansion) : nil
    }

    /// Runs `parse` with a reservation for an input of `inputSize` bytes. Load the input inside `parse` where possible.
    package func run<Value, Failure: Error>(
        inputSize: Int64, _ parse: () async throws(Failure) -> Value
    ) async throws(Failure) -> Value {
        let reservation = await reserve(forInputOf: inputSize)
        defer { reservation?.release() }
        return try await parse()
    }

    private func release(_ size: Int64) {
        let granted = state.withLock { state in
            state.available += size
            var granted: [CheckedContinuation<Void, Never>] = []
            while let next = state.waiting.first, next.size <= state.available {
                state.available -= next.size
                granted.append(state.waiting.removeFirst().continuation)
            }
            return granted
        }
        for continuation in granted { continuation.resume() }
    }
}
