import Support

/// Hashes a blob from its start, and collects its `PieceStates` on the way.
struct PieceHasher: Sendable {
    private var hasher: DigestHasher
    private var ends: [[UInt8]] = []
    private let hasStates: Bool
    /// The number of bytes hashed.
    private(set) var count: Int64 = 0

    init(_ algorithm: DigestAlgorithm) {
        hasher = DigestHasher(algorithm)
        hasStates = algorithm == .sha256
    }

    mutating func update(_ bytes: UnsafeRawBufferPointer) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let part = rest.prefix(Int(PieceStates.pieceLength - count % PieceStates.pieceLength))
            hasher.update(UnsafeRawBufferPointer(rebasing: part))
            advance(to: count + Int64(part.count))
            rest = rest.dropFirst(part.count)
        }
    }

    /// Takes over a step instead of hashing its bytes, if it begins with this hasher's own state. The result is then the
    /// same, so a wrong state from a peer never enters the chain.
    /// - Returns: whether the step was taken.
    mutating func take(_ step: PieceStep) -> Bool {
        guard step.range.lowerBound == count, count % PieceStates.pieceLength == 0,
            step.range.length <= PieceStates.pieceLength, hasher.chainingValue == step.start
        else { return false }
        hasher = step.hasher
        advance(to: step.range.upperBound)
        return true
    }

    private mutating func advance(to end: Int64) {
        guard exchange(&count, with: end) < end, end % PieceStates.pieceLength == 0 else { return }
        if let state = hasher.chainingValue { ends.append(state) }
    }

    func finalize() -> Digest { hasher.finalize() }

    /// Returns the states so far of a blob of this size, or nil if its algorithm has none.
    func states(size: Int64) -> PieceStates? {
        guard hasStates else { return nil }
        let inner = Array(ends.prefix(max(0, PieceStates.pieceCount(of: size) - 1)))
        return PieceStates(ends: count == size && size > 0 ? inner + [finalize().bytes] : inner)
    }
}
