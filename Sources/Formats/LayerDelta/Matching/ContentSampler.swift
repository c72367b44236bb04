/// Samples positions by the 32 bytes that end there, so equal data yields the same samples wherever it is.
struct ContentSampler: Sendable {
    typealias Sample = (offset: Int, key: UInt64)

    private static let gear: [UInt64] = (1...256).map { (number: UInt64) in
        var value = number &* 0x9e37_79b9_7f4a_7c15
        value = (value ^ value >> 30) &* 0xbf58_476d_1ce4_e5b9
        value = (value ^ value >> 27) &* 0x94d0_49bb_1331_11eb
        return value ^ value >> 31
    }

    private let threshold: UInt64

    /// - Parameter spacing: the average distance between samples.
    init(spacing: Int) { threshold = .max / UInt64(spacing) }

    /// Passes the samples to `body` in order.
    /// - Parameter prefetch: gets most keys a little earlier.
    @inline(__always)
    func forEach(
        in bytes: UnsafeBufferPointer<UInt8>, prefetch: (UInt64) -> Void = { _ in },
        _ body: (Sample) throws -> Void
    ) rethrows {
        // Collecting a batch first avoids a mispredicted branch for each sample, and lets table lookups overlap.
        let batch = UnsafeMutableBufferPointer<Sample>.allocate(capacity: 8192)
        defer { batch.deallocate() }
        var (hash, last) = (UInt64(0), UInt64(0))
        for start in stride(from: 0, to: bytes.count, by: batch.count) {
            let count = collect(bytes, start..<min(bytes.count, start + batch.count), &hash, into: batch)
            for number in 0..<count where batch[number].key != last {
                last = batch[number].key
                prefetch(Self.mix(batch[min(number &+ 16, count &- 1)].key))
                try body((batch[number].offset, Self.mix(last)))
            }
        }
    }

    @inline(__always)
    private static func mix(_ hash: UInt64) -> UInt64 {
        let key = hash &* 0x9e37_79b9_7f4a_7c15
        return key ^ key >> 29
    }

    @inline(never)
    private func collect(
        _ bytes: UnsafeBufferPointer<UInt8>, _ range: Range<Int>, _ state: inout UInt64,
        into batch: UnsafeMutableBufferPointer<Sample>
    ) -> Int {
        Self.gear.withUnsafeBufferPointer { gear in
            var (hash, count, offset) = (state, 0, range.lowerBound)
            @inline(__always)
            func step() {
                hash = hash &<< 2 &+ gear[Int(bytes[offset])]
                batch[count] = (offset, hash)
                count &+= hash < threshold ? 1 : 0
                offset &+= 1
            }
            // The compiler does not unroll this loop.
            while offset &+ 4 <= range.upperBound { _ = (step(), step(), step(), step()) }
            while offset < range.upperBound { step() }
            state = hash
            return count
        }
    }
}
