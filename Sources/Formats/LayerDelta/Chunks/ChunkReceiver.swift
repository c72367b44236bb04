import Support

/// Rebuilds a layer or zip from the chunks that its bases have, and requests the others. The holders are not trusted:
/// memory and work are bounded, and the last bytes are returned only if the layer has its digest.
package struct ChunkReceiver {
    /// Sends a request to any `ChunkSender` of the layer, and returns the reply. It is called concurrently.
    package typealias Call = @Sendable (_ request: [UInt8]) async throws -> [UInt8]

    private let digest: Digest
    private let size: Int64
    private let resources: DeltaResources
    private let frames: FrameReader
    private var decoder: DeltaDecoder?

    /// - Parameters:
    ///   - bases: the layers whose chunks may be used, the best first. They may be truncated.
    ///   - width: the number of parts to fetch at a time.
    package init(
        _ digest: Digest, size: Int64, summary: ChunkSummary, bases: [BaseLayer], width: Int = 3,
        _ resources: DeltaResources, call: @escaping Call
    ) {
        (self.digest, self.size, self.resources) = (digest, size, resources)
        let width = min(max(1, width), 8)
        frames = FrameReader(
            PartFetcher(
                variant: summary.variant, size: size, bases: bases, width: width, resources, call: call),
            width: width, resources.memory)
    }

    /// The number of the layer's bytes that have been returned.
    package var position: Int64 { decoder?.position ?? 0 }
    /// The bytes of all requests and replies so far.
    package var transferred: Int64 { frames.fetcher.transferred }

    /// Stops the requests in progress, and the reading of the bases.
    package func cancel() { frames.cancel() }

    /// Returns the next bytes of the layer, or nil at its end. After an error, the receiver must not be used again.
    /// - Throws: `DeltaError.noSaving` if the rest of the layer is cheaper to fetch as it is.
    package mutating func next() async throws -> [UInt8]? {
        do {
            if decoder == nil, let frame = try await frames.next(waits: true) {
                let header = try DeltaHeader(frame)
                guard header.target == digest, header.size == size else { throw DeltaError.wrongSubject }
                decoder = DeltaDecoder(header, diffs: nil, resources)
            }
            return try await decoder?.next { [frames] in try await frames.next(waits: $0) }
        } catch {
            cancel()
            throw error
        }
    }
}

/// Cuts the parts into frames, in order, while later parts are being fetched.
// Unchecked: only `cancel` and `fetcher` are used concurrently with `next`.
private final class FrameReader: @unchecked Sendable {
    private typealias Arrival = OneShot<Result<[UInt8], any Error>>

    let fetcher: PartFetcher
    private let memory: MemoryGuard
    /// The fetched parts in order. Nil follows the last one.
    private let arrivals = Watched<[Arrival?]>([])
    private let fetching: Task<Void, Never>
    private var buffer: ArraySlice<UInt8> = []

    init(_ fetcher: PartFetcher, width: Int, _ memory: MemoryGuard) {
        (self.fetcher, self.memory) = (fetcher, memory)
        fetching = Task { [arrivals] in
            await withDiscardingTaskGroup { tasks in
                for part in 0... {
                    // Until the count is complete, at least one more part follows.
                    guard (try? await arrivals.wait { $0.count < width }) != nil,
                        let extent = try? await fetcher.extent.wait(until: {
                            part <= $0.count || $0.isComplete
                        }),
                        part < extent.count || !extent.isComplete
                    else { break }
                    let arrival = Arrival()
                    arrivals.update { $0.append(arrival) }
                    tasks.addTask {
                        do { arrival.fulfil(.success(try await fetcher.fetch(part))) } catch {
                            arrival.fulfil(.failure(error))
                        }
                    }
                }
                arrivals.update { $0.append(nil) }
            }
        }
    }

    deinit { cancel() }

    func cancel() {
        fetching.cancel()
        fetcher.cancel()
    }

    /// If `waits` is false, it returns nil instead of waiting for a part or reporting an error, so that the frames before
    /// an error are still decoded.
    func next(waits: Bool) async throws -> DeltaFrame? {
        while true {
            if buffer.count >= DeltaFrame.prefixCount {
                let (kind, length) = try DeltaFrame.parse(
                    prefix: Array(buffer.prefix(DeltaFrame.prefixCount)))
                if case let rest = buffer.dropFirst(DeltaFrame.prefixCount), rest.count >= length {
                    buffer = rest.dropFirst(length)
                    return DeltaFrame(kind, Array(rest.prefix(length)))
                }
            }
            if !waits {
                guard case .success? = arrivals.value.first??.current else { return nil }
            }
            guard let arrival = try await arrivals.wait(until: { !$0.isEmpty })[0] else {
                guard !fetching.isCancelled else { throw CancellationError() }
                return DeltaFrame(.end, [])
            }
            let part = try await arrival.value().get()
            arrivals.update { _ = $0.removeFirst() }
            try memory.require(buffer.count + part.count)
            buffer = (Array(buffer) + part)[...]
        }
    }
}
