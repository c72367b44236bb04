import Deflate
import Support

/// Computes the delta of a layer. The same inputs give the same bytes on one machine, so a receiver can resume after
/// the sender has restarted.
package struct DeltaEncoder: Sendable {
    package enum Effort: UInt8, Sendable {
        /// Compresses faster than a 10 Mbit/s link transfers.
        case normal = 0
        /// Prefers fewer bytes to time.
        case high = 1

        var level: Int32 { self == .high ? 17 : 11 }
        var windowSize: Int { self == .high ? Diff.lengthLimit : 4 << 20 }
    }

    /// Frames on their way to the writer, which reports that it has taken them.
    private typealias Batch = (frames: [DeltaFrame], written: OneShot<Void>)

    /// The most memory that the index of the bases and the buffers of the target take at the start.
    private static let startSize: Int64 = 64 << 20

    private let digest: Digest
    private let target: any BlobSource
    private let bases: [BaseLayer]
    private let effort: Effort
    private let format: DeltaFormat
    private let resources: DeltaResources

    package init(
        _ digest: Digest, _ target: any BlobSource, bases: [BaseLayer], effort: Effort,
        format: DeltaFormat, _ resources: DeltaResources
    ) {
        (self.digest, self.target, self.bases) = (digest, target, bases)
        (self.effort, self.format, self.resources) = (effort, format, resources)
    }

    /// Passes the frames to `write` in order, each as soon as it is ready.
    /// - Parameter recipe: the result of an earlier run for this target and format. It spares compressing the target
    ///   again, and has no effect on the delta. An invalid one is ignored.
    /// - Returns: a new recipe of at most 4 MiB, if there is one.
    @discardableResult
    package func run(recipe: [UInt8]? = nil, write: (DeltaFrame) async throws -> Void) async throws
        -> [UInt8]?
    {
        guard target.size <= DeltaHeader.sizeLimit, bases.count <= format.baseLimit else {
            throw DeltaError.tooLarge
        }
        let inputSize = bases.reduce(target.size) { $0 + $1.blob.size }
        try resources.memory.require(Int(min(Self.startSize, 8 * inputSize)))
        async let checksums = resources.run { try DeltaHeader.checksums(of: target, isCancelled: $0) }
        let firstWindow = format >= .v2 && effort == .normal ? 1 << 20 : effort.windowSize
        let reader = try await resources.run {
            TargetReader(
                try RecipeUnpacker(digest, target, format: format, recipe: recipe, isCancelled: $0),
                blobSize: target.size, windowSizes: firstWindow...effort.windowSize, resources.memory)
        }
        // The target is read while the bases are expanded and indexed.
        let (encoder, batches) = (OneShot<WindowEncoder?>(), AsyncStream<Batch>.makeStream())
        async let encoded: Void = encode(reader, with: encoder, to: batches.continuation)
        defer { encoder.fulfil(nil) }

        let expanded = try await expandBases(isOpaque: reader.isOpaque)
        let header = DeltaHeader(
            format: format, target: digest, size: target.size, bases: expanded.map(\.digest),
            isOpaque: reader.isOpaque, checksums: try await checksums)
        try await write(header.frame)
        encoder.fulfil(
            try await resources.run {
                let repeats =
                    format == .v1
                    ? nil : RepeatFinder(try SectionHistory(in: resources.space), blobSize: target.size)
                return try WindowEncoder(expanded.map(\.base), repeats, effort: effort, isCancelled: $0)
            })
        for await batch in batches.stream {
            for frame in batch.frames { try await write(frame) }
            batch.written.fulfil(())
        }
        try await encoded
        try await write(DeltaFrame(.end, []))
        return reader.recipe
    }

    private func encode(
        _ reader: TargetReader, with encoder: OneShot<WindowEncoder?>,
        to output: AsyncStream<Batch>.Continuation
    ) async throws {
        defer { output.finish() }
        var jobs = OrderedJobs<(batch: Batch, covered: Int64)>(resources)
        var (packing, writing) = (SerialStage(), SerialStage())
        var (written, isLosing, isAtEnd) = (Int64(0), false, false)
        while !isAtEnd || !jobs.isEmpty {
            try Task.checkCancellation()
            if !isAtEnd, !jobs.isFull {
                let step = try await resources.run { [isLosing] in
                    try reader.next(decompresses: !isLosing, isCancelled: $0)
                }
                isAtEnd = step == nil
                guard let step else { continue }
                jobs.start(weight: max(1, step.window.size)) {
                    [packing = packing.ticket(), writing = writing.ticket()] in
                    guard let encoder = try await encoder.value() else { throw CancellationError() }
                    let frames = Task { try await encoder.frames(for: step, packing, resources) }
                    return try await writing.run {
                        let batch = (try await frames.value, OneShot<Void>())
                        output.yield(batch)
                        return (batch, step.covered)
                    }
                }
            } else if let (batch, covered) = try await jobs.next() {
                try await batch.written.value()
                written += batch.frames.reduce(0) { $0 + Int64($1.payload.count) }
                // The original compression is the better one here.
                if written > covered + covered / 100 + 32 << 10 { isLosing = true }
            }
        }
    }

    /// Leaves out the bases that cannot be read or decompressed.
    private func expandBases(isOpaque: Bool) async throws -> [(digest: Digest, base: ExpandedBase)] {
        var expanded: [(digest: Digest, base: ExpandedBase)] = []
        var running: [Task<ExpandedBase, any Error>] = []
        defer { for task in running { task.cancel() } }
        for (number, layer) in bases.enumerated() {
            // Two at a time, because each open decompressor takes memory.
            running += bases.prefix(number + 2).dropFirst(running.count).map { layer in
                let expansion = layer.expansion(
                    format, isOpaque: isOpaque, in: resources.space, resources.memory)
                return Task { try await resources.run { try expansion.expand(isCancelled: $0) } }
            }
            do {
                let task = running[number]
                let base = try await withTaskCancellationHandler {
                    try await task.value
                } onCancel: {
                    task.cancel()
                }
                expanded.append((layer.digest, base))
            } catch {
                let cause = error as? DeltaError
                if error is CancellationError || cause == .noMemory || cause == .noSpace && expanded.isEmpty {
                    throw error
                }
            }
        }
        return expanded
    }
}
