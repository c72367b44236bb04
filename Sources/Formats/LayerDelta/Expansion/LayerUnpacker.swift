import CZstd
import Deflate
import Support
import ZstdRebuild

/// Decompresses the target of a delta, and finds the pieces that compress it again. Whatever cannot be reproduced is
/// passed on as it is.
struct LayerUnpacker: ~Copyable {
    /// The next bytes of the uncompressed stream, and the pieces that they complete.
    struct Output {
        var bytes: [UInt8]
        var pieces: [Piece]
    }

    private enum Phase {
        case memberHeader
        case deflate
        case zstd(ZstdDecompressor, ZstdSettings, upcoming: [UInt8])
        case zstdRuns(ZstdRunFinder)
        case copy
    }

    private static let step = 1 << 20
    private static let ahead = Int64(DeflateRun.lengthLimit + 2 * DeflateRun.lookaheadLimit)

    // With `let`, Swift 6.2 rejects the mutating calls in the initializer.
    private var blob: any BlobSource
    private var phase = Phase.copy
    /// The number of the blob's bytes that the output so far stands for.
    private(set) var offset: Int64 = 0
    /// Whether the blob is compressed in a way that cannot be reproduced.
    private(set) var isOpaque = false
    private var queued: [Output] = []
    private var uncompressedCount: Int64 = 0

    // The state of the current gzip member.
    private var inflater = Inflater()
    private var finder = RunFinder()
    private var (streamStart, inputOffset) = (Int64(0), Int64(0))
    private var (buffer, packed, total) = (SlidingBuffer(), SlidingBuffer(), Int64.max)
    /// The number of the member's uncompressed bytes that are in the output.
    private var emitted: Int64 = 0

    /// Identifies the encoder, which compresses the beginning of the layer, or all of it if libzstd wrote it. Blocks.
    init(_ blob: any BlobSource, format: DeltaFormat, isCancelled: () -> Bool) throws {
        self.blob = blob
        let start = try blob.read(0..<min(blob.size, 18))
        if start.starts(with: GzipHeader.magic) {
            phase = .memberHeader
            queued = [try produce(), try produce()].compactMap(\.self)
            isOpaque = !queued.contains { if case .deflate? = $0.pieces.first { true } else { false } }
        } else if start.starts(with: Zstd.magic) {
            guard let settings = try Self.zstdSettings(of: blob, header: start, isCancelled) else {
                if format >= .v2, let runs = try ZstdRunFinder(Zstd.reader(of: blob)) {
                    phase = .zstdRuns(runs)
                } else {
                    isOpaque = true
                }
                return
            }
            let frames = try ZstdDecompressor(blob)
            phase = .zstd(frames, settings, upcoming: try frames.next(Self.step))
        }
    }

    /// Returns nil at the end of the blob.
    mutating func next() throws -> Output? { queued.isEmpty ? try produce() : queued.removeFirst() }

    /// Passes the rest of the layer on without decompressing it, unless libzstd reproduces it.
    mutating func stopDecompressing() {
        switch phase {
        case .deflate: queued.append(abandonStream())
        case .memberHeader, .zstdRuns: phase = .copy
        case .zstd, .copy: break
        }
    }

    private mutating func produce() throws -> Output? {
        switch phase {
        case .copy: return offset < blob.size ? try copy(Self.step) : nil
        case .memberHeader:
            let border = offset == 0 ? 0 : GzipHeader.trailerCount
            let bytes = try blob.read(offset..<min(blob.size, offset + Int64(border + GzipHeader.longest)))
            guard let header = GzipHeader(Array(bytes.dropFirst(border))) else {
                phase = .copy
                return try produce()
            }
            let output = try copy(border + header.count)
            inflater.restart()
            finder.beginStream()
            (phase, streamStart, inputOffset) = (.deflate, offset, offset)
            (buffer, packed, total, emitted) = (SlidingBuffer(), SlidingBuffer(start: offset), .max, 0)
            return output
        case .deflate: return try nextRun() ?? abandonStream()
        case .zstd(let frames, let settings, let bytes):
            offset = frames.offset
            let upcoming = try frames.next(Self.step)
            (phase, offset) =
                upcoming.isEmpty ? (.copy, blob.size) : (.zstd(frames, settings, upcoming: upcoming), offset)
            return Output(bytes: bytes, pieces: [.zstd(bytes.count, settings, isLast: upcoming.isEmpty)])
        case .zstdRuns(let runs):
            guard let (run, bytes) = try runs.next() else {
                phase = .copy
                return try produce()
            }
            offset = runs.offset
            return Output(bytes: bytes, pieces: [.zstdRun(run)])
        }
    }

    private mutating func copy(_ count: Int) throws -> Output {
        let bytes = try blob.read(offset..<min(blob.size, offset + Int64(count)))
        offset += Int64(bytes.count)
        return Output(bytes: bytes, pieces: [.copy(bytes.count)])
    }

    // MARK: gzip

    private mutating func abandonStream() -> Output {
        phase = .copy
        return Output(bytes: [], pieces: [.skip(Int(emitted - finder.position))])
    }

    private mutating func nextRun() throws -> Output? {
        buffer.discard(before: finder.position - Int64(DeflateRun.historyLimit))
        guard try inflate(upTo: finder.position + Self.ahead) else { return nil }
        packed.discard(before: offset)
        packed.storage += try blob.read(packed.end..<min(inputOffset, offset + 6 << 20))
        let run = buffer.bytes.withUnsafeBufferPointer { [start = buffer.start, total] bytes in
            packed.bytes.withUnsafeBufferPointer {
                finder.next(bytes, start: start, total: total, packed: $0)
            }
        }
        guard let run else { return nil }
        let end = max(emitted, finder.position + Int64(run.lookahead))
        let bytes = Array(buffer[emitted..<end])
        (emitted, offset) = (end, streamStart + finder.packedCount)
        if finder.isDone { phase = .memberHeader }
        return Output(bytes: bytes, pieces: [.deflate(run)])
    }

    /// - Returns: false if the stream is corrupt or expands too much.
    private mutating func inflate(upTo end: Int64) throws -> Bool {
        while total == .max, buffer.end < end {
            let input = try blob.read(inputOffset..<min(blob.size, inputOffset + 8 << 10))
            inputOffset += Int64(input.count)
            let before = buffer.end
            let status = input.withUnsafeBytes { inflater.append(from: $0, to: &buffer.storage) }
            uncompressedCount += buffer.end - before
            switch status {
            case .finished: total = buffer.end
            case .invalid: return false
            case .continues, .needsInput: if input.isEmpty { return false }
            }
        }
        return uncompressedCount <= GzipSource.mostGrown(blob.size)
    }

    // MARK: zstd

    /// Returns the settings with which this machine's libzstd reproduces the whole blob.
    private static func zstdSettings(of blob: any BlobSource, header: [UInt8], _ isCancelled: () -> Bool)
        throws
        -> ZstdSettings?
    {
        // The supported levels declare a window of at most 4 MiB, or none.
        guard header.count > 5, header[4] & 32 != 0 || header[5] >> 3 <= 12 else { return nil }
        let size = ZSTD_getFrameContentSize(header, header.count)
        for level in [3] + ZstdSettings.levels.filter({ $0 != 3 }) {
            var settings = ZstdSettings(
                level: level, hasChecksum: header[4] & 4 != 0, size: size < 1 << 50 ? size : nil)
            for usesJobs in [false, true] {
                settings.usesJobs = usesJobs
                let count = try? reproducedCount(of: blob, settings, isCancelled)
                if isCancelled() { throw CancellationError() }
                if count == blob.size { return settings }
                // The first job is the same with and without jobs.
                if count ?? 0 == 0 { break }
            }
        }
        return nil
    }

    /// Returns how many bytes of the blob are reproduced, rounded down to a step of the input.
    private static func reproducedCount(
        of blob: any BlobSource, _ settings: ZstdSettings, _ isCancelled: () -> Bool
    )
        throws -> Int64
    {
        let (frames, compressor) = (try ZstdDecompressor(blob), try ZstdCompressor(settings))
        var (count, upcoming) = (Int64(0), try frames.next(step))
        while !upcoming.isEmpty, !isCancelled() {
            let bytes = upcoming
            upcoming = try frames.next(step)
            let packed = try bytes.withUnsafeBufferPointer {
                try compressor.compress($0, isLast: upcoming.isEmpty)
            }
            let end = count + Int64(packed.count)
            guard end <= blob.size, try blob.read(count..<end) == packed else { break }
            count = end
        }
        return count
    }
}
