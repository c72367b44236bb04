import CZstd
import Deflate
import Support
import ZstdRebuild

/// The settings with which libzstd compressed a layer.
struct ZstdSettings: Equatable, Sendable {
    /// Higher levels compress more slowly than a slow link transfers, and need too much memory.
    static let levels: ClosedRange<UInt8> = 1...9

    var level: UInt8
    var hasChecksum: Bool
    /// Whether the input was divided into jobs, as the `zstd` command does. The number of threads has no effect.
    var usesJobs = false
    /// The uncompressed size, if the frame header has it.
    var size: UInt64?
}

extension ZstdSettings {
    func write(to writer: inout WireWriter) {
        writer.write([level, (hasChecksum ? 1 : 0) | (usesJobs ? 2 : 0)])
        writer.writeNumber(size.map { $0 + 1 } ?? 0)
    }

    init(from reader: inout WireReader) throws(WireError) {
        level = try reader.read()
        let (flags, length) = (try reader.read(UInt8.self), try reader.readNumber(limit: 1 << 50))
        (hasChecksum, usesJobs, size) = (flags & 1 != 0, flags & 2 != 0, length == 0 ? nil : length - 1)
        guard Self.levels.contains(level) else { throw .malformed("unsupported zstd level") }
    }
}

/// Compresses one zstd frame incrementally.
final class ZstdCompressor {
    let settings: ZstdSettings
    private let context: OpaquePointer

    init(_ settings: ZstdSettings) throws {
        guard let context = ZSTD_createCCtx() else { throw DeltaError.failed("zstd: out of memory") }
        (self.settings, self.context) = (settings, context)
        for (parameter, value) in [
            (ZSTD_c_compressionLevel, Int32(settings.level)), (ZSTD_c_nbWorkers, settings.usesJobs ? 1 : 0),
            (ZSTD_c_checksumFlag, settings.hasChecksum ? 1 : 0),
        ] { try Zstd.checked(ZSTD_CCtx_setParameter(context, parameter, value)) }
        if let size = settings.size { try Zstd.checked(ZSTD_CCtx_setPledgedSrcSize(context, size)) }
    }

    deinit { ZSTD_freeCCtx(context) }

    /// Returns the output that is ready. It lags behind the input until the frame ends.
    func compress(_ bytes: UnsafeBufferPointer<UInt8>, isLast: Bool) throws -> [UInt8] {
        // A writer that does not know the size learns of the end only after its last bytes.
        if isLast, settings.size == nil, !bytes.isEmpty {
            return try compress(bytes, isLast: false) + compress(.init(start: nil, count: 0), isLast: true)
        }
        var input = ZSTD_inBuffer(src: bytes.baseAddress, size: bytes.count, pos: 0)
        var (result, buffer) = ([UInt8](), [UInt8](repeating: 0, count: ZSTD_CStreamOutSize()))
        var isDone = false
        while !isDone {
            try buffer.withUnsafeMutableBytes { buffer in
                var output = ZSTD_outBuffer(dst: buffer.baseAddress, size: buffer.count, pos: 0)
                let rest = try Zstd.checked(
                    ZSTD_compressStream2(context, &output, &input, isLast ? ZSTD_e_end : ZSTD_e_continue))
                result += buffer.prefix(output.pos)
                isDone = isLast ? rest == 0 : input.pos == input.size
            }
        }
        return result
    }
}

/// The compressor of a zstd layer.
// Unchecked: the decoder starts a job with zstd pieces only when no other such job is in progress.
final class SerialCompressor: @unchecked Sendable {
    private var compressor: ZstdCompressor?
    private var rebuilder = ZstdRebuilder()

    func compress(_ bytes: UnsafeBufferPointer<UInt8>, _ settings: ZstdSettings, isLast: Bool) throws
        -> [UInt8]
    {
        let compressor = try compressor ?? ZstdCompressor(settings)
        self.compressor = compressor
        return try compressor.compress(bytes, isLast: isLast)
    }

    func compress(_ bytes: UnsafeBufferPointer<UInt8>, _ run: ZstdRun) throws -> [UInt8] {
        try rebuilder.rebuild(run, content: UnsafeRawBufferPointer(bytes))
    }
}

extension Zstd {
    /// Returns the next `count` uncompressed bytes, or fewer at the end.
    typealias Content = (_ count: Int) throws -> [UInt8]

    static func content(of blob: any BlobSource, format: DeltaFormat) throws -> Content {
        try format == .v1 ? ZstdDecompressor(blob).next : reader(of: blob).content
    }

    static func reader(of blob: any BlobSource) throws -> ZstdReader {
        try ZstdReader(size: blob.size, contentLimit: GzipSource.mostGrown(blob.size), source: blob.read)
    }
}

/// Decompresses all zstd frames of a blob incrementally, and drops skippable frames.
final class ZstdDecompressor {
    private let blob: any BlobSource
    private let context: OpaquePointer
    private var input: [UInt8] = []
    private var (inputEnd, used) = (Int64(0), 0)
    private var total: Int64 = 0

    init(_ blob: any BlobSource) throws {
        guard let context = ZSTD_createDCtx() else { throw DeltaError.failed("zstd: out of memory") }
        (self.blob, self.context) = (blob, context)
        try Zstd.checked(ZSTD_DCtx_setParameter(context, ZSTD_d_windowLogMax, 26))
    }

    deinit { ZSTD_freeDCtx(context) }

    /// The number of compressed bytes that have been read.
    var offset: Int64 { inputEnd - Int64(input.count - used) }

    /// Returns the next `count` bytes, or fewer at the end.
    func next(_ count: Int) throws -> [UInt8] {
        let bytes = try [UInt8](unsafeUninitializedCapacity: count) { buffer, written in
            var output = ZSTD_outBuffer(dst: buffer.baseAddress, size: count, pos: 0)
            while output.pos < count {
                if used == input.count {
                    input = try blob.read(inputEnd..<min(blob.size, inputEnd + 256 << 10))
                    (inputEnd, used) = (inputEnd + Int64(input.count), 0)
                }
                let before = output.pos
                used = try input.withUnsafeBytes { bytes in
                    var source = ZSTD_inBuffer(src: bytes.baseAddress, size: bytes.count, pos: used)
                    try Zstd.checked(ZSTD_decompressStream(context, &output, &source))
                    return source.pos
                }
                if input.isEmpty, output.pos == before { break }
            }
            written = output.pos
        }
        total += Int64(bytes.count)
        guard total <= GzipSource.mostGrown(blob.size) else { throw DeltaError.tooLarge }
        return bytes
    }
}
