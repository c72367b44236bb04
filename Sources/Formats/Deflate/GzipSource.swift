import Support
import Synchronization

/// The uncompressed bytes of a gzip file, decompressed sequentially on demand. It covers the first member and
/// all following members with the same header.
///
/// Only the last few MiB are kept in memory. Reading earlier bytes decompresses part of the stream again.
package final class GzipSource: BlobSource, Sendable {
    /// The maximum expansion ratio. Data that expands more is not worth examining.
    static let mostGrowth: Int64 = 128
    /// Returns the maximum allowed uncompressed size for `packed` compressed bytes.
    package static func mostGrown(_ packed: Int64) -> Int64 { (packed + 64 << 10) * mostGrowth }
    private static let kept = 1 << 20
    /// The number of compressed bytes processed at once. They expand at most about a thousandfold.
    private static let step: Int64 = 16 << 10
    /// The maximum number of decompressor snapshots. Each takes about 100 KiB.
    private static let mostPlaces = 32

    private struct Location {
        let uncompressed: Int64
        let offset: Int64
        let inflater: Inflater.Location
        let memberStart: Int64
    }

    private struct State: ~Copyable {
        var inflater = Inflater()
        /// The offset of the next compressed byte to read.
        var offset: Int64
        var uncompressed: [UInt8] = []
        var uncompressedStart: Int64 = 0
        /// The blob offset at which the last compressed stream ends, once it is known.
        var end: Int64?
        /// The members seen so far, and the uncompressed offset at which the current one starts.
        var members = GzipMembers()
        var memberStart: Int64 = 0
        var locations: [Location] = []
        /// The uncompressed bytes between two snapshots.
        var spacing: Int64 = 8 << 20

        mutating func notePlace() {
            let reached = uncompressedStart + Int64(uncompressed.count)
            guard reached >= (locations.last?.uncompressed ?? 0) + spacing else { return }
            if locations.count == GzipSource.mostPlaces {
                locations = locations.enumerated().compactMap { $0.offset % 2 == 1 ? $0.element : nil }
                spacing *= 2
            }
            locations.append(
                Location(
                    uncompressed: reached, offset: offset, inflater: inflater.location(),
                    memberStart: memberStart))
        }

        /// Rewinds to the last snapshot before `uncompressed`, or to the start.
        mutating func goBack(to uncompressed: Int64, start: Int64) {
            let location = locations.last { $0.uncompressed <= uncompressed }
            if let location { inflater.goBack(to: location.inflater) } else { inflater.restart() }
            (offset, uncompressedStart) = (location?.offset ?? start, location?.uncompressed ?? 0)
            memberStart = location?.memberStart ?? 0
            self.uncompressed = []
            end = nil
        }
    }

    private let blob: any BlobSource
    private let header: [UInt8]
    private let state: Mutex<State>

    /// - Parameter header: The header of the first member, at the start of the blob.
    package init(_ blob: any BlobSource, header: [UInt8]) {
        self.blob = blob
        self.header = header
        state = Mutex(State(offset: Int64(header.count)))
    }

    /// Creates a source for a blob that contains a single zlib stream (RFC 1950).
    package convenience init(zlib blob: any BlobSource) {
        self.init(blob, header: [UInt8](repeating: 0, count: Int(ExpandedRange.headerCount)))
    }

    /// The uncompressed size, or 0 if the stream cannot be decompressed. This decompresses the whole stream
    /// unless its end has already been reached.
    package var size: Int64 { (try? ends().uncompressed) ?? 0 }

    /// Returns the uncompressed size and the blob offset at which the compressed stream ends.
    package func ends(pace: (Int) -> Bool = { _ in true }) throws -> (uncompressed: Int64, packed: Int64) {
        try state.withLock { state in
            while true {
                if let end = state.end {
                    return (state.uncompressedStart + Int64(state.uncompressed.count), end)
                }
                forget(before: state.uncompressedStart + Int64(state.uncompressed.count), &state)
                let count = try unpackMore(&state)
                guard pace(count) else { throw ChunkingError.stopped }
            }
        }
    }

    /// The members whose ends were seen so far.
    package var members: GzipMembers { state.withLock { $0.members } }

    /// Returns the bytes of `range`, or fewer if the stream ends earlier.
    package func readUp(to range: Range<Int64>) throws -> [UInt8] {
        try state.withLock { state in
            if range.lowerBound < state.uncompressedStart {
                state.goBack(to: range.lowerBound, start: Int64(header.count))
            }
            while state.end == nil,
                state.uncompressedStart + Int64(state.uncompressed.count) < range.upperBound
            {
                forget(before: range.lowerBound, &state)
                _ = try unpackMore(&state)
            }
            let from = Int(clamping: range.lowerBound - state.uncompressedStart)
            let to = min(state.uncompressed.count, Int(clamping: range.upperBound - state.uncompressedStart))
            return from < to ? Array(state.uncompressed[from..<to]) : []
        }
    }

    package func read(_ range: Range<Int64>) throws -> [UInt8] {
        let bytes = try readUp(to: range)
        guard bytes.count == range.count else { throw ChunkingError.irreproducible(.damaged) }
        return bytes
    }

    /// Discards the uncompressed bytes that are far before `location`.
    private func forget(before location: Int64, _ state: inout State) {
        let surplus =
            min(Int(clamping: location - state.uncompressedStart), state.uncompressed.count) - Self.kept
        guard surplus > Self.kept else { return }
        state.uncompressed.removeFirst(surplus)
        state.uncompressedStart += Int64(surplus)
    }

    /// - Returns: how many bytes were added.
    private func unpackMore(_ state: inout State) throws -> Int {
        guard state.offset < blob.size else { throw ChunkingError.irreproducible(.damaged) }
        state.notePlace()
        let input = try blob.read(state.offset..<min(blob.size, state.offset + Self.step))
        state.offset += Int64(input.count)
        let before = state.uncompressed.count
        let status = input.withUnsafeBytes { state.inflater.append(from: $0, to: &state.uncompressed) }
        switch status {
        case .finished(let unused): try endMember(at: state.offset - Int64(unused), &state)
        case .invalid: throw ChunkingError.irreproducible(.damaged)
        case .continues, .needsInput: break
        }
        let uncompressed = state.uncompressedStart + Int64(state.uncompressed.count)
        guard uncompressed <= Self.mostGrown(state.offset) else {
            throw ChunkingError.irreproducible(.bomb)
        }
        return state.uncompressed.count - before
    }

    /// Continues with the next member if it has the same header.
    private func endMember(at packed: Int64, _ state: inout State) throws {
        let uncompressed = state.uncompressedStart + Int64(state.uncompressed.count)
        let next = packed + Int64(GzipHeader.trailerCount + header.count)
        // After a rewind, the same member boundary is reached again.
        let isKnown = uncompressed <= state.members.ends.last ?? 0
        guard next < blob.size, uncompressed > state.memberStart,
            isKnown || GzipMembers.mayBe(state.members.count + 1, in: uncompressed)
        else {
            state.end = packed
            return
        }
        let border = try blob.read(packed..<next)
        var members = GzipMembers()
        members.add(end: uncompressed - state.memberStart, checksum: LittleEndian.uint32(border, at: 0))
        guard members.border(after: 0, header: header) == border else {
            state.end = packed
            return
        }
        if !isKnown { state.members.add(end: uncompressed, checksum: LittleEndian.uint32(border, at: 0)) }
        state.memberStart = uncompressed
        state.offset = next
        state.inflater.restart()
    }
}
