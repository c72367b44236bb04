import CZstd
import Support

/// A small sample of a layer, from which a receiver finds its related layers before it pays for a list of chunks.
package struct ChunkSummary: Sendable {
    /// The most bytes in the encoded form.
    package static let sizeLimit = 5 << 10

    /// Holders with the same variant unpack a layer into the same bytes. It has the version of the format, and that of
    /// libzstd.
    static let ownVariant = version << 24 | ZSTD_versionNumber() & 0xff_ffff
    private static let version: UInt32 = 1
    private static let (sampleLimit, storeChunkLimit) = (1024, 32)

    package let variant: UInt32
    package let sketch: LayerSketch
    /// The first 8 bytes of the IDs of some of the chunks into which a store cuts the layer.
    package let storeChunks: [UInt64]

    /// - Parameter size: the layer's compressed size, which limits that of the summary.
    package init(sketch: LayerSketch, storeChunks: [UInt64], size: Int64) {
        let count = Int(min(Int64(Self.sampleLimit), max(32, size / 8192)))
        let samples = Array(sketch.samples.prefix(count))
        let ceiling = sketch.samples.count > count ? sketch.samples[count] - 1 : sketch.ceiling
        (variant, self.sketch) = (Self.ownVariant, LayerSketch(samples: samples, ceiling: ceiling))
        let step = (storeChunks.count - 1) / min(Self.storeChunkLimit, count / 4) + 1
        self.storeChunks = stride(from: 0, to: storeChunks.count, by: max(1, step)).map { storeChunks[$0] }
    }

    package init(parsing bytes: [UInt8]) throws {
        var reader = WireReader(bytes)
        variant = try reader.read()
        guard variant >> 24 == Self.version else { throw DeltaError.newerFormat }
        var (samples, next) = ([UInt32](), UInt64(0))
        let ceiling = try reader.read(UInt32.self)
        for _ in 0..<(try reader.readCount(limit: Self.sampleLimit)) {
            next += try reader.readNumber(limit: UInt64(ceiling))
            guard next <= ceiling else { throw WireError.malformed("a sample lies above the ceiling") }
            samples.append(UInt32(next))
            next += 1
        }
        sketch = LayerSketch(samples: samples, ceiling: ceiling)
        storeChunks = try (0..<reader.readCount(limit: Self.storeChunkLimit)).map { _ in try reader.read() }
        try reader.expectEnd()
    }

    package var encoded: [UInt8] {
        var (writer, next) = (WireWriter(), UInt64(0))
        writer.write(variant)
        writer.write(sketch.ceiling)
        writer.writeNumber(sketch.samples.count)
        for sample in sketch.samples.map(UInt64.init) {
            writer.writeNumber(sample - next)
            next = sample + 1
        }
        writer.writeNumber(storeChunks.count)
        for chunk in storeChunks { writer.write(chunk) }
        return writer.bytes
    }
}
