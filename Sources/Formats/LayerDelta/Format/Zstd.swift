import CZstd
import Support

/// Single-call zstd compression of the sections of a delta.
enum Zstd {
    static let magic: [UInt8] = [0x28, 0xb5, 0x2f, 0xfd]

    /// Returns the result of a libzstd call, unless it is an error code.
    @discardableResult
    static func checked(_ result: Int) throws(DeltaError) -> Int {
        guard ZSTD_isError(result) == 0 else {
            throw .failed("zstd: \(String(cString: ZSTD_getErrorName(result)))")
        }
        return result
    }

    /// Writes the length of `bytes`, and unless that is 0, a length-prefixed zstd frame.
    /// - Parameter prefix: earlier bytes that the frame may refer to.
    static func write(_ bytes: [UInt8], level: Int32, prefix: [UInt8] = [], to writer: inout WireWriter)
        throws
    {
        writer.writeNumber(bytes.count)
        guard !bytes.isEmpty else { return }
        guard let context = ZSTD_createCCtx() else { throw DeltaError.failed("zstd: out of memory") }
        defer { ZSTD_freeCCtx(context) }
        // The tables are capped because several workers compress at once. Below the levels with optimal parsing,
        // cache misses dominate, and short matches save more in a diff than a large table or a deep search.
        let isFast = level < 13
        let hashLog: Int32 = !isFast ? 21 : bytes.count > 1 << 20 ? 20 : 18
        let searchLog: Int32 = isFast && bytes.count > 64 << 10 ? 4 : 0
        // 0 selects the level's default.
        for (parameter, value) in [
            (ZSTD_c_compressionLevel, level), (ZSTD_c_windowLog, 23), (ZSTD_c_hashLog, hashLog),
            (ZSTD_c_chainLog, 22), (ZSTD_c_contentSizeFlag, 0), (ZSTD_c_searchLog, searchLog),
            (ZSTD_c_minMatch, isFast ? 4 : 0),
        ] { try checked(ZSTD_CCtx_setParameter(context, parameter, value)) }
        let packed = try [UInt8](unsafeUninitializedCapacity: ZSTD_compressBound(bytes.count)) {
            output, count in
            count = try prefix.withUnsafeBytes {
                try checked(ZSTD_CCtx_refPrefix(context, $0.baseAddress, $0.count))
                return try checked(
                    ZSTD_compress2(context, output.baseAddress, output.count, bytes, bytes.count))
            }
        }
        writer.writeBlock(packed)
    }

    /// Reads what `write` wrote.
    static func read(from reader: inout WireReader, limit: Int, prefix: [UInt8] = []) throws -> [UInt8] {
        let length = try reader.readCount(limit: limit)
        guard length > 0 else { return [] }
        let packed = try reader.readBlock(limit: ZSTD_compressBound(length))
        guard let context = ZSTD_createDCtx() else { throw DeltaError.failed("zstd: out of memory") }
        defer { ZSTD_freeDCtx(context) }
        let bytes = try [UInt8](unsafeUninitializedCapacity: length) { output, count in
            count = try prefix.withUnsafeBytes {
                try checked(ZSTD_DCtx_refPrefix(context, $0.baseAddress, $0.count))
                return try packed.withUnsafeBytes {
                    try checked(
                        ZSTD_decompressDCtx(context, output.baseAddress, length, $0.baseAddress, $0.count))
                }
            }
        }
        guard bytes.count == length else { throw WireError.truncated }
        return bytes
    }
}
