/// XXH64 with seed 0, whose lower half is the checksum of a frame. libzstd does not export its implementation.
struct XXH64 {
    private static var prime1: UInt64 { 0x9e37_79b1_85eb_ca87 }
    private static var prime2: UInt64 { 0xc2b2_ae3d_27d4_eb4f }
    private static var prime3: UInt64 { 0x1656_67b1_9e37_79f9 }
    private static var prime4: UInt64 { 0x85eb_ca77_c2b2_ae63 }
    private static var prime5: UInt64 { 0x27d4_eb2f_1656_67c5 }

    private var lanes = (prime1 &+ prime2, prime2, UInt64(0), 0 &- prime1)
    /// The bytes after the last whole stripe of 32.
    private var tail: [UInt8] = []
    private var count: UInt64 = 0

    private static func rotated(_ value: UInt64, _ bits: UInt64) -> UInt64 {
        value &<< bits | value &>> (64 - bits)
    }

    private static func round(_ lane: UInt64, _ word: UInt64) -> UInt64 {
        rotated(lane &+ word &* prime2, 31) &* prime1
    }

    mutating func update(_ bytes: UnsafeRawBufferPointer) {
        count += UInt64(bytes.count)
        if tail.isEmpty { consume(bytes) } else { (tail + bytes).withUnsafeBytes { consume($0) } }
    }

    private mutating func consume(_ bytes: UnsafeRawBufferPointer) {
        var state = lanes
        for stripe in 0..<bytes.count / 32 {
            func next(_ lane: UInt64, _ offset: Int) -> UInt64 {
                let word = bytes.loadUnaligned(fromByteOffset: stripe &* 32 &+ offset, as: UInt64.self)
                return Self.round(lane, word.littleEndian)
            }
            state = (next(state.0, 0), next(state.1, 8), next(state.2, 16), next(state.3, 24))
        }
        (lanes, tail) = (state, Array(bytes.suffix(bytes.count % 32)))
    }

    var value: UInt64 {
        var (hash, rest) = (Self.prime5, tail[...])
        if count >= 32 {
            let all = [lanes.0, lanes.1, lanes.2, lanes.3]
            hash = zip(all, [1, 7, 12, 18]).reduce(0) { $0 &+ Self.rotated($1.0, $1.1) }
            for lane in all { hash = (hash ^ Self.round(0, lane)) &* Self.prime1 &+ Self.prime4 }
        }
        hash &+= count
        func take(_ width: Int) -> UInt64 {
            defer { rest = rest.dropFirst(width) }
            return rest.prefix(width).reversed().reduce(0) { $0 << 8 | UInt64($1) }
        }
        while rest.count >= 8 {
            hash = Self.rotated(hash ^ Self.round(0, take(8)), 27) &* Self.prime1 &+ Self.prime4
        }
        if rest.count >= 4 {
            hash = Self.rotated(hash ^ (take(4) &* Self.prime1), 23) &* Self.prime2 &+ Self.prime3
        }
        while !rest.isEmpty { hash = Self.rotated(hash ^ (take(1) &* Self.prime5), 11) &* Self.prime1 }
        hash = (hash ^ hash >> 33) &* Self.prime2
        hash = (hash ^ hash >> 29) &* Self.prime3
        return hash ^ hash >> 32
    }
}
