import Deflate
import Support

/// Answers requests for the chunks of one layer or zip. It keeps no state about receivers, so a receiver may repeat a
/// request or send it to another holder. The caller must check that the requester may read the layer.
package final class ChunkSender: Sendable {
    /// The most bytes in a request and in a reply.
    package static let requestLimit = 4000
    package static let replyLimit = PartList.lengthLimit + 128 << 10

    private let layer: UnpackedLayer
    private let resources: DeltaResources
    private let unpacking: Task<Void, Never>

    /// Starts to unpack the layer into a temporary file, which lasts as long as this object.
    /// - Parameter recipe: the result of an earlier delta or sender for this layer, in format 2.
    package init(
        _ digest: Digest, _ blob: any BlobSource, recipe: [UInt8]? = nil, _ resources: DeltaResources
    ) {
        let layer = UnpackedLayer(resources)
        (self.layer, self.resources) = (layer, resources)
        unpacking = Task { await layer.unpack(digest, blob, recipe: recipe) }
    }

    deinit { cancel() }

    package func cancel() { unpacking.cancel() }

    /// Waits until the layer is unpacked, and returns a new recipe if there is one.
    @discardableResult
    package func finished() async throws -> [UInt8]? {
        try await layer.progress.wait { $0.result != nil }.result?.get()
    }

    /// - Parameter timeout: how long to wait for the part. After that, the reply tells the receiver to ask again.
    /// - Throws: `WireError` for an invalid request, `DeltaError.wrongSubject` if the receiver has begun with a holder
    ///   that unpacks the layer differently, or the error that ended the unpacking.
    package func reply(to bytes: [UInt8], effort: DeltaEncoder.Effort, within timeout: Duration) async throws
        -> [UInt8]
    {
        let request = try ChunkRequest(parsing: bytes)
        guard request.variant == ChunkSummary.ownVariant else { throw DeltaError.wrongSubject }
        let progress = try await layer.progress.wait(within: timeout) {
            request.part < $0.parts.count || $0.result != nil
        }
        if case .failure(let error)? = progress.result { throw error }
        let isComplete = progress.result != nil
        guard request.part < progress.parts.count else {
            guard !isComplete else { throw WireError.malformed("the layer has no part \(request.part)") }
            return [ChunkRequest.Status.pending.rawValue]
        }
        return try await resources.pool.run { [self] in
            let part = progress.parts[request.part]
            let tree = try layer.tree(of: part)
            var writer = WireWriter()
            writer.write(ChunkRequest.Status.answered.rawValue)
            switch request.question {
            case .groups(let width):
                let sampled = stride(from: 0, to: tree.groups.count, by: PartList.sampleSpacing)
                PartList(
                    partCount: progress.parts.count, isComplete: isComplete, isOpaque: progress.isOpaque,
                    length: part.length, packedLength: part.packedLength, checksum: part.checksum,
                    groups: tree.groups.map(\.node.hash),
                    samples: sampled.map { tree.chunks[tree.groups[$0].chunks.lowerBound].hash }
                ).write(width: width, to: &writer)
            case .chunks(let width, let selected):
                guard selected.count == tree.groups.count else { throw DeltaError.wrongSubject }
                for (group, isSelected) in zip(tree.groups, selected) where isSelected {
                    writer.writeNumber(group.chunks.count)
                    writer.writeHashes(tree.chunks[group.chunks].map(\.hash), width: width)
                }
            case .bytes(let limit, let split, let missing):
                let nodes = tree.nodes(splitting: split)
                guard split.count == tree.groups.count, missing.count == nodes.count else {
                    throw DeltaError.wrongSubject
                }
                var layout = PartLayout()
                for (node, isMissing) in zip(nodes, missing) {
                    layout.append(node.range.count, isMissing: isMissing)
                }
                try write(layout, of: part, effort: effort, to: &writer)
                guard writer.count <= limit else { return [ChunkRequest.Status.aboveLimit.rawValue] }
            }
            return writer.bytes
        }
    }

    private func write(
        _ layout: PartLayout, of part: UnpackedLayer.Part, effort: DeltaEncoder.Effort,
        to writer: inout WireWriter
    ) throws {
        try resources.memory.require(3 * part.length + min(8 * part.length, 24 << 20))
        let bytes = try layer.bytes(of: part)
        var missing: [UInt8] = []
        for range in layout.ranges(missing: true) {
            writer.writeNumber(range.count)
            missing += bytes[range]
        }
        let dictionary = PartLayout.dictionary(layout.ranges(missing: false).map { bytes[$0] })
        try Zstd.write(missing, level: effort.level, prefix: dictionary, to: &writer)
    }
}
