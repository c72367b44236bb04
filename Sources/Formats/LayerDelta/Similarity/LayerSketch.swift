/// A content-defined sample of a layer's uncompressed bytes. The share of one layer's samples that another layer has
/// estimates how much of its content that layer has, whatever the paths, order and compression of their files.
package struct LayerSketch: Sendable {
    /// Hashes of 32-byte windows, about one for every 2 KiB, in ascending order.
    let samples: [UInt32]
    /// Hashes above this were dropped, to bound the size of a large layer's sketch.
    let ceiling: UInt32

    /// The memory that the sketch takes.
    package var byteCount: Int { 256 + 4 * samples.count }

    /// Reads a whole layer, including its inner streams.
    package static func of(_ layer: BaseLayer, _ resources: DeltaResources) async throws -> LayerSketch {
        try await resources.run { isCancelled in
            let read = try layer.reader(.newest, isOpaque: false)
            var scanner = InnerStreamScanner(windowSize: 1 << 20, blobSize: layer.blob.size, resources.memory)
            var sampler = Sampler()
            while let window = try scanner.next(read) {
                if isCancelled() { throw CancellationError() }
                var position = 0
                for stream in window.streams {
                    sampler.add(window.bytes[position..<stream.packed.lowerBound])
                    sampler.add(stream.bytes[...])
                    position = stream.packed.upperBound
                }
                sampler.add(window.bytes[position...])
            }
            return sampler.sketch
        }
    }

    /// Samples a stream of bytes with a gear hash.
    struct Sampler {
        static let sampleLimit = 1 << 17

        private static let gear = (1...256).map { mix(UInt64($0) &* 0x9e37_79b9_7f4a_7c15) }

        private var hash: UInt64 = 0
        private var samples: Set<UInt32> = []
        private var ceiling = UInt32.max

        var sketch: LayerSketch { LayerSketch(samples: samples.sorted(), ceiling: ceiling) }

        mutating func add(_ bytes: ArraySlice<UInt8>) {
            Self.gear.withUnsafeBufferPointer { gear in
                bytes.withUnsafeBufferPointer { bytes in
                    var rolling = hash
                    for byte in bytes {
                        rolling = rolling &<< 2 &+ gear[Int(byte)]
                        if rolling < 1 << 53 { insert(rolling) }
                    }
                    hash = rolling
                }
            }
        }

        @inline(never) private mutating func insert(_ window: UInt64) {
            let sample = UInt32(Self.mix(window) >> 32)
            guard sample <= ceiling else { return }
            samples.insert(sample)
            while samples.count > Self.sampleLimit {
                ceiling /= 2
                samples = samples.filter { [ceiling] in $0 <= ceiling }
            }
        }

        private static func mix(_ value: UInt64) -> UInt64 {
            let product = (value ^ value >> 30) &* 0xbf58_476d_1ce4_e5b9
            return (product ^ product >> 27) &* 0x94d0_49bb_1331_11eb
        }
    }
}
