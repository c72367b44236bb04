import ChunkStore
import HTTPFront
import NIOCore
import PullThrough
import Support
import Synchronization

/// A client's request, which is served as the product's endpoints serve it.
final class Reading: Sendable {
    enum Outcome: Sendable, Equatable {
        case complete
        case left
        case failed(FetchFailure)
    }

    struct Progress {
        /// The bytes that the response is for; nil for the whole body.
        var range: Range<Int64>?
        var bytes: [UInt8] = []
        var outcome: Outcome?
    }

    let number: Int
    let reader: Scenario.Reader
    let progress = Mutex(Progress())
    private let world: World

    init(_ number: Int, in world: World) {
        self.number = number
        self.world = world
        reader = world.scenario.readers[number]
    }

    /// Makes the request at its time, and returns when it has ended.
    func run(on node: SimulatedNode) async {
        let clock = world.clocks[reader.node]
        try? await clock.sleep(untilSecond: reader.start)
        var departure = world.scenario.faults(.death, of: reader.node).map(\.period.lowerBound).min()
        if case .leaves(let delay) = reader.manner {
            departure = min(departure ?? .infinity, reader.start + delay)
        }
        world.journal.trace(reader.node, "READER \(number) begins")
        let request = Task { try await read(on: node) }
        let disconnection = departure.map { time in
            Task {
                try await clock.sleep(untilSecond: time)
                request.cancel()
            }
        }
        let result = await request.result
        disconnection?.cancel()
        let outcome: Outcome =
            switch result {
            case .success: .complete
            case .failure(let error): request.isCancelled ? .left : .failed(FetchFailure(error))
            }
        let count = progress.withLock { progress in
            progress.outcome = outcome
            return progress.bytes.count
        }
        world.journal.trace(reader.node, "READER \(number) ends with \(count) bytes: \(outcome)")
    }

    private func read(on node: SimulatedNode) async throws {
        let request = node.request(for: reader.body)
        if reader.manner == .replicates {
            if let failure = await node.coordinator.bring(request) { throw failure }
            return
        }
        let isOpenEnded = reader.range?.upperBound == world.scenario.bodies[reader.body].size
        let count = isOpenEnded ? nil : reader.range.map { Int64($0.count) }
        let first = reader.range?.lowerBound ?? 0
        let producer: any BodyProducer
        switch try await node.coordinator.open(request, firstByte: first, count: count).get() {
        case .cached(_, let object): return try await read(object)
        case .streaming(let head, let subscription, _):
            // A response without a length ignores the range.
            let range = head.total == nil ? nil : reader.range
            progress.withLock { $0.range = range }
            producer = DownloadReader(subscription, head: head, range: range, includesPrivate: true)
        }
        try await withTaskCancellationHandler {
            try await read(producer)
        } onCancel: {
            producer.cancelled()
        }
        try Task.checkCancellation()
    }

    private func read(_ producer: any BodyProducer) async throws {
        var stall = if case .stalls(let time) = reader.manner { time } else { 0.0 }
        while let part = try await producer.next() {
            let bytes =
                switch part {
                case .bytes(let buffer): buffer.withUnsafeReadableBytes { Array($0) }
                case .file(let slice): try PosixFileSystem().read(slice.range, of: slice.file)
                }
            progress.withLock { $0.bytes += bytes }
            try await world.clocks[reader.node].sleep(seconds: exchange(&stall, with: 0))
        }
    }

    private func read(_ object: StoredObject) async throws {
        let range = reader.range ?? 0..<object.size
        let bytes =
            switch object.body {
            case .bytes(let bytes): Array(bytes[Int(range.lowerBound)..<Int(range.upperBound)])
            case .file(let file): try PosixFileSystem().read(range, of: file)
            case .recipe(let recipe): try await recipe.read(range)
            }
        progress.withLock { progress in
            progress.range = reader.range
            progress.bytes = bytes
        }
    }
}
