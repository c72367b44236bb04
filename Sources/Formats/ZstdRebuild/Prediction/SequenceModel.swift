import Support

/// The predictor that a stream's corrections refer to. The raw values and each predictor's behaviour, down to its
/// contexts, are part of the delta format: an improvement needs a new case.
enum SequenceProfile: UInt8, CaseIterable {
    /// Go's zstd at its default level.
    case goDefault
    /// Go's zstd at its fastest level.
    case goFastest
    /// Any other encoder.
    case ranked
    /// Go's zstd at its "better" level, as in klauspost/compress 1.18.
    case goBetter
    /// The same in klauspost/compress 1.15.
    case goBetterOld
}

/// Codes the sequences of zstd blocks, given the blocks' content.
///
/// Any profile can code any valid sequences; an unsuitable one only takes more bytes. The model learns from each block,
/// so both sides must pass it the same frames and blocks in the same order.
final class SequenceModel {
    private let history = MatchHistory()
    private let predictor: any SequencePredictor
    private var coder: DecisionCoder
    private var recent = RecentDistances()

    init(profile: SequenceProfile) {
        switch profile {
        case .goDefault: predictor = ScanPredictor(.goDefault)
        case .goFastest: predictor = ScanPredictor(.goFastest)
        case .goBetter: predictor = ScanPredictor(.goBetter(indexesFromStart: false))
        case .goBetterOld: predictor = ScanPredictor(.goBetter(indexesFromStart: true))
        case .ranked: predictor = RankPredictor()
        }
        coder = DecisionCoder(contextCount: predictor.contextCount)
    }

    func startFrame(windowSize: Int) {
        history.startFrame(windowSize: windowSize)
        recent = RecentDistances()
    }

    /// Returns the corrections for a compressed block, or throws if the sequences do not fit in it.
    func encode(_ sequences: [ZstdSequence], content: UnsafeRawBufferPointer) throws(WireError) -> [UInt8] {
        coder.start(.encoding)
        guard try code(content, actual: sequences) == sequences else {
            throw .malformed("the zstd sequences do not describe their block")
        }
        return coder.finish()
    }

    /// Returns the sequences of a compressed block. They fit in the block even if the corrections are corrupt.
    func decode(_ corrections: [UInt8], content: UnsafeRawBufferPointer) throws(WireError) -> [ZstdSequence] {
        coder.start(.decoding, reading: corrections)
        return try code(content)
    }

    /// Passes over a raw or RLE block.
    func skip(content: UnsafeRawBufferPointer) throws(WireError) {
        coder.start(.guessing)
        _ = try code(content)
    }

    private func code(
        _ content: UnsafeRawBufferPointer, actual: [ZstdSequence] = []
    ) throws(WireError) -> [ZstdSequence] {
        guard content.count <= MatchHistory.blockLimit else { throw .malformed("a zstd block is too large") }
        var parse = BlockParse(window: history.append(content), recent: recent, actual: actual)
        try predictor.code(&parse, with: &coder)
        if coder.mode != .guessing { recent = parse.recent }
        return parse.sequences
    }
}

/// Proposes matches and codes which of them an encoder chose.
protocol SequencePredictor: AnyObject {
    var contextCount: Int { get }

    /// Codes all sequences of a block. If the coder is guessing, only the predictor's index has to be updated.
    func code(_ parse: inout BlockParse, with coder: inout DecisionCoder) throws(WireError)
}
