/// Derives malformed input from valid input. A seed always yields the same sequence.
package struct Mutator {
    private var state: UInt64

    package init(seed: UInt64) { state = seed }

    /// Returns `original` with up to three changes: a byte is replaced, inserted or removed, or a number becomes an
    /// extreme one. It must have more than three bytes.
    package mutating func mutated(_ original: [UInt8]) -> [UInt8] {
        let extremes = ["0", "-1", "\(Int32.max)", "\(Int.max)", "\(Int.min)", "\(UInt64.max)", "null"]
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        var bytes = original
        for _ in 0...index(below: 3) {
            let location = index(below: bytes.count)
            switch index(below: 6) {
            case 0: bytes[location] = UInt8(index(below: 256))
            case 1: bytes[location] = original[index(below: original.count)]
            case 2: bytes.insert(original[index(below: original.count)], at: location)
            case 3: bytes.remove(at: location)
            default:
                let number = bytes[location...].drop { !digits.contains($0) }.prefix { digits.contains($0) }
                bytes.replaceSubrange(number.indices, with: extremes[index(below: extremes.count)].utf8)
            }
        }
        return bytes
    }

    private mutating func index(below bound: Int) -> Int {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int(state >> 33) % bound
    }
}
