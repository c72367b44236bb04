/// Records which bytes of a body are present, requested or still to be requested.
struct PieceLedger: Sendable {
    /// A piece of which some bytes are present or requested.
    struct Begun: Sendable {
        let piece: Int
        /// The bytes that have not arrived. If there are none, the piece is being verified.
        var missing: RangeSet<Int64>
        /// The missing bytes that are not requested.
        var open: RangeSet<Int64>
        /// The position of the peer that is working through the piece.
        var owner: Int?
        /// The number of times that the piece has started over. From the second attempt on, only its owner sends it.
        var attempt = 0
    }

    let size: Int64
    let pieceCount: Int
    /// The pieces that are not verified yet.
    private(set) var lacking: PieceSet
    /// The lacking pieces that are not begun.
    private(set) var untouched: PieceSet
    private(set) var untouchedCount: Int
    /// In the order of their numbers.
    var begun: [Begun] = []
    /// The number of bytes that have not arrived.
    private(set) var missingBytes: Int64

    init(size: Int64) {
        (self.size, missingBytes) = (size, size)
        pieceCount = Int((size + FetchPlan.pieceLength - 1) / FetchPlan.pieceLength)
        lacking = PieceSet(capacity: pieceCount)
        lacking.insert(0..<pieceCount)
        (untouched, untouchedCount) = (lacking, pieceCount)
    }

    var isDone: Bool { untouchedCount == 0 && begun.isEmpty }
    /// The number of pieces that have arrived and are being verified.
    var verifying: Int { begun.count { $0.missing.isEmpty } }

    func range(of piece: Int) -> Range<Int64> {
        Int64(piece) * FetchPlan.pieceLength..<min(size, Int64(piece + 1) * FetchPlan.pieceLength)
    }

    /// Returns the pieces that lie entirely within a run of bytes.
    func pieces(within run: Range<Int64>) -> Range<Int> {
        let run = run.clamped(to: 0..<size)
        let first = Int((run.lowerBound + FetchPlan.pieceLength - 1) / FetchPlan.pieceLength)
        return
            first..<max(
                first, run.upperBound == size ? pieceCount : Int(run.upperBound / FetchPlan.pieceLength))
    }

    /// Returns the number of bytes in `runs` that belong to lacking pieces. A short last piece may count in full.
    func lackingBytes(in runs: [Range<Int64>]) -> Int64 {
        var bytes: Int64 = 0
        for run in runs.lazy.map({ $0.clamped(to: 0..<size) }) where !run.isEmpty {
            let whole = pieces(within: run)
            bytes += Int64(lacking.count(in: whole)) * FetchPlan.pieceLength
            let first = Int(run.lowerBound / FetchPlan.pieceLength)
            let last = Int((run.upperBound - 1) / FetchPlan.pieceLength)
            for edge in stride(from: first, through: last, by: max(1, last - first))
            where !whole.contains(edge) && lacking.contains(edge) {
                bytes += Int64(range(of: edge).clamped(to: run).count)
            }
        }
        return bytes
    }

    /// Returns the first piece from `start` on that has missing bytes.
    func firstMissing(from start: Int) -> Int? {
        let first = begun.first { $0.piece >= start && !$0.missing.isEmpty }?.piece
        return PieceSet.first(in: start..<max(start, first ?? pieceCount)) { untouched.words[$0] } ?? first
    }

    /// Returns the position of a piece in `begun`.
    func position(of piece: Int) -> Int? { begun.firstIndex { $0.piece == piece } }

    /// Begins an untouched piece.
    /// - Returns: its position in `begun`.
    mutating func begin(_ piece: Int) -> Int {
        untouched.remove(piece)
        untouchedCount -= 1
        let (bytes, position) = (RangeSet(range(of: piece)), begun.count { $0.piece < piece })
        begun.insert(Begun(piece: piece, missing: bytes, open: bytes), at: position)
        return position
    }

    /// Records bytes of a begun piece as present.
    /// - Returns: how many of them were missing.
    @discardableResult
    mutating func add(_ run: Range<Int64>, at position: Int) -> Int64 {
        let count = begun[position].missing.ranges.reduce(0) { $0 + Int64($1.clamped(to: run).count) }
        begun[position].missing.remove(contentsOf: run)
        begun[position].open.remove(contentsOf: run)
        missingBytes -= count
        return count
    }

    /// Discards the bytes of a begun piece.
    mutating func restart(at position: Int) {
        let (piece, whole) = (begun[position].piece, range(of: begun[position].piece))
        add(whole, at: position)
        missingBytes += Int64(whole.count)
        begun[position] = Begun(
            piece: piece, missing: RangeSet(whole), open: RangeSet(whole),
            attempt: begun[position].attempt + 1)
    }

    mutating func finish(_ piece: Int) {
        guard lacking.contains(piece) else { return }
        let position = position(of: piece) ?? begin(piece)
        add(range(of: piece), at: position)
        begun.remove(at: position)
        lacking.remove(piece)
    }
}
