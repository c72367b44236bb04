import Support

/// Jobs that run in parallel, and whose results are taken in order.
struct OrderedJobs<Value: Sendable> {
    /// The total weight, in bytes, above which no further job is started.
    private static var weightLimit: Int { 24 << 20 }

    private let width: Int
    private var jobs: [(weight: Int, result: OneShot<Result<Value, any Error>>)] = []

    init(_ resources: DeltaResources) { width = resources.width }

    var isEmpty: Bool { jobs.isEmpty }
    var isFull: Bool {
        jobs.count { $0.weight > 0 } >= width || jobs.reduce(0) { $0 + $1.weight } > Self.weightLimit
            || jobs.count >= 64
    }
    /// Whether `next` returns a result without waiting.
    var hasResult: Bool { jobs.first?.result.current != nil }

    /// - Parameter weight: the size of the job's data in bytes; 0 for a trivial job.
    mutating func start(weight: Int, _ work: @escaping @Sendable () async throws -> Value) {
        let result = OneShot<Result<Value, any Error>>()
        jobs.append((weight, result))
        Task {
            do { result.fulfil(.success(try await work())) } catch { result.fulfil(.failure(error)) }
        }
    }

    /// Waits for the oldest job. Returns nil if there is none.
    mutating func next() async throws -> Value? {
        guard let job = jobs.first else { return nil }
        let value = try await job.result.value().get()
        jobs.removeFirst()
        return value
    }
}

/// Serializes one stage of parallel jobs, in the order in which they took their tickets. Waiting blocks no thread.
struct SerialStage {
    struct Ticket: Sendable {
        fileprivate let previous: OneShot<(any Error)?>?
        fileprivate let done = OneShot<(any Error)?>()

        /// Runs `work` after that of the previous ticket, or throws its error. Every ticket must be used once.
        func run<Value>(_ work: () async throws -> Value) async throws -> Value {
            do {
                if let error = try await previous?.value() { throw error }
                let value = try await work()
                done.fulfil(nil)
                return value
            } catch {
                done.fulfil(error)
                throw error
            }
        }
    }

    private var last: OneShot<(any Error)?>?

    mutating func ticket() -> Ticket {
        let ticket = Ticket(previous: last)
        last = ticket.done
        return ticket
    }
}
