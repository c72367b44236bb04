/// The encoder state between two deflate blocks, from which compression can resume given only the preceding
/// uncompressed bytes.
package struct DeflateCheckpoint: Hashable, Sendable {
    /// The number of uncompressed bytes consumed.
    package var uncompressed: Int64 = 0
    /// The incomplete last output byte and its number of bits.
    package var partial: UInt8 = 0
    package var bits = 0
    /// Set if the byte before `uncompressed` has not been emitted yet. The next byte decides whether it
    /// becomes a literal or the start of this match.
    package var pending: Pending?

    package struct Pending: Hashable, Sendable {
        /// The match length. A length of 3 with a distance of 0 means no match.
        package var length: Int
        package var distance: Int

        package init(length: Int, distance: Int) {
            self.length = length
            self.distance = distance
        }

    }

    /// The Huffman codes of the unfinished block, for encoders that reuse them.
    package var codes: Codes?

    package struct Codes: Hashable, Sendable {
        /// The size of their header in bits.
        package var headerSize: Int
        package var isForLiterals: Bool
        /// The code length of each symbol.
        package var literals: [UInt8]
        package var distances: [UInt8]

        package init(headerSize: Int, isForLiterals: Bool, literals: [UInt8], distances: [UInt8]) {
            self.headerSize = headerSize
            self.isForLiterals = isForLiterals
            self.literals = literals
            self.distances = distances
        }

        package static let longestHeader = 4096

        package var isPossible: Bool {
            (1...Self.longestHeader).contains(headerSize) && literals.count == DeflateTables.literalSymbols
                && distances.count == DeflateTables.distanceSymbols && literals[DeflateTables.endOfBlock] > 0
                && CodeTable.isPossible(literals) && CodeTable.isPossible(distances)
        }
    }

    /// The additional state of encoders that skip ahead where nothing matches.
    package var course: EncoderState?

    package struct EncoderState: Hashable, Sendable {
        /// The number of bytes since the encoder last slid its window.
        package var sinceEntry: Int
        /// The number of consecutive literals.
        package var idle: Int
        /// The number of upcoming literals to emit without searching.
        package var skipped: Int

        package init(sinceEntry: Int, idle: Int, skipped: Int) {
            self.sinceEntry = sinceEntry
            self.idle = idle
            self.skipped = skipped
        }

        static let longestEntry = 64 << 10
        static let mostSkipped = 1026

        package func isPossible(at uncompressed: Int64) -> Bool {
            (0...min(Int64(Self.longestEntry), uncompressed)).contains(Int64(sinceEntry))
                && (0..<65_536).contains(idle) && (0...Self.mostSkipped).contains(skipped)
        }
    }

    package init() {}

    /// Returns whether an encoder could have produced this checkpoint in a stream of `total` uncompressed
    /// bytes.
    package func isPossible(in total: Int64) -> Bool {
        guard uncompressed <= total, (0..<8).contains(bits), Int(partial) >> bits == 0,
            codes?.isPossible ?? true,
            course?.isPossible(at: uncompressed) ?? true, course?.skipped ?? 0 == 0 || pending != nil
        else { return false }
        guard let pending else { return true }
        return uncompressed > 0 && (3...258).contains(pending.length)
            && (0...32768).contains(pending.distance)
            && (pending.length == 3 || pending.distance > 0) && Int64(pending.distance) < uncompressed
            && (pending.distance == 0 || uncompressed - 1 + Int64(pending.length) <= total)
    }
}

/// The uncompressed bytes of a stream around the position that is being compressed.
package struct InputWindow {
    package let bytes: UnsafeBufferPointer<UInt8>
    /// The offset of `bytes` in the stream.
    package let start: Int64
    /// The length of the whole stream. It may be `.max` while the end is at least 64 KiB beyond the window.
    package let total: Int64

    package var end: Int64 { start + Int64(bytes.count) }
}

/// The output of one call to an encoder.
package struct EncodedRun: Equatable {
    /// The complete output bytes. The remaining bits are in the checkpoint.
    package var bytes: [UInt8]
    /// Whether these bytes end the stream.
    package var isLast: Bool
}

/// Reproduces the output of a known encoder bit for bit, starting from any checkpoint.
package protocol ExactEncoder: AnyObject {
    /// The number of bytes that the window must contain before the checkpoint and after the goal, as far as
    /// the stream has them.
    var margin: Int { get }
    /// Writes whole blocks until the uncompressed offset `goal` is reached or the stream ends.
    ///
    /// - Parameters:
    ///   - mark: The checkpoint to resume from. It is updated to the checkpoint for the next call.
    ///   - goal: The encoder stops at the first checkpoint at or after this offset.
    /// - Returns: Nil if the window ends before a checkpoint is reached. `mark` is then invalid.
    func encode(_ window: InputWindow, from mark: inout DeflateCheckpoint, to goal: Int64) -> EncodedRun?
}
