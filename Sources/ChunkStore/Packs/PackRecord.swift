import CLZ4
import Deflate
import Support

/// The format of a pack record: a header, then the object's bytes, compressed if that saves at least a tenth
/// (Sources/ChunkStore/store-format.md).
package enum PackRecord {
    static let magic: [UInt8] = [0x45, 0x4e, 0x52, 0x31]  // "ENR1"
    /// The size of the header fields before the digest.
    static let fixedHeaderCount = 20
    static let compressedFlag: UInt8 = 1
    /// With `compressedFlag`: the payload uses deflate instead of LZ4.
    static let deflateFlag: UInt8 = 2
    /// The payload is a delta against other chunks (`DeltaRecord`).
    static let deltaFlag: UInt8 = 4
    /// The longest object that a record may hold, in bytes.
    package static let maximumCount = 16 << 20

    package static func headerCount(_ algorithm: DigestAlgorithm) -> Int {
        fixedHeaderCount + algorithm.byteCount
    }

    /// A decoded record header.
    package struct Header: Sendable, Equatable {
        package let digest: Digest
        package let compressed: Bool
        package var isDeflated = false
        var isDelta = false
        package let storedCount: Int
        package let count: Int
        package var recordCount: Int { PackRecord.headerCount(digest.algorithm) + storedCount }
    }

    /// Encodes the record for `bytes`, whose digest is `digest`.
    package static func encode(_ bytes: some ByteSource, digest: Digest) -> [UInt8] {
        bytes.withBytes { raw in
            precondition(raw.count <= maximumCount, "an object of \(raw.count) bytes does not fit a record")
            let header = headerCount(digest.algorithm)
            let limit = raw.count - raw.count / 10
            var record = [UInt8](repeating: 0, count: header + raw.count)
            let packed: Int = record.withUnsafeMutableBytes { target in
                guard raw.count >= 32, let source = raw.baseAddress, let base = target.baseAddress else {
                    return 0
                }
                return Int(
                    LZ4_compress_default(
                        source.assumingMemoryBound(to: CChar.self),
                        (base + header).assumingMemoryBound(to: CChar.self), Int32(raw.count), Int32(limit)))
            }
            if packed > 0 {
                record.removeLast(record.count - header - packed)
            } else {
                record.withUnsafeMutableBytes {
                    UnsafeMutableRawBufferPointer(rebasing: $0[header...]).copyMemory(from: raw)
                }
            }
            writeHeader(
                &record,
                Header(
                    digest: digest, compressed: packed > 0, storedCount: record.count - header,
                    count: raw.count))
            return record
        }
    }

    /// Like `encode`, with the strongest compression, for data that is rarely read.
    static func encode(_ bytes: [UInt8], digest: Digest, by deflate: DeflateBlock) -> [UInt8] {
        precondition(bytes.count <= maximumCount, "an object of \(bytes.count) bytes does not fit a record")
        let packed = deflate.pack(bytes)
        let payload = packed ?? bytes
        return record(
            Header(
                digest: digest, compressed: packed != nil, isDeflated: packed != nil,
                storedCount: payload.count, count: bytes.count), payload)
    }

    static func record(_ header: Header, _ payload: [UInt8]) -> [UInt8] {
        var record = [UInt8](repeating: 0, count: headerCount(header.digest.algorithm))
        record.reserveCapacity(record.count + payload.count)
        record += payload
        writeHeader(&record, header)
        return record
    }

    private static func writeHeader(_ record: inout [UInt8], _ header: Header) {
        record.replaceSubrange(0..<4, with: magic)
        record[4] =
            (header.compressed ? compressedFlag : 0) | (header.isDeflated ? deflateFlag : 0)
            | (header.isDelta ? deltaFlag : 0)
        record[5] = header.digest.algorithm.code
        record.replaceSubrange(8..<12, with: UInt32(header.storedCount).littleEndianBytes)
        record.replaceSubrange(12..<16, with: UInt32(header.count).littleEndianBytes)
        let end = headerCount(header.digest.algorithm)
        record.replaceSubrange(fixedHeaderCount..<end, with: header.digest.bytes)
        record.replaceSubrange(16..<20, with: checksum(record[..<end]).littleEndianBytes)
    }

    /// Returns the CRC-32C of the header, with the checksum field treated as zero.
    private static func checksum(_ header: ArraySlice<UInt8>) -> UInt32 {
        var checksum = CRC32C()
        checksum.update(header[header.startIndex..<header.startIndex + 16])
        checksum.update([0, 0, 0, 0])
        checksum.update(header[(header.startIndex + fixedHeaderCount)...])
        return checksum.value
    }

    /// Decodes the header at the start of `bytes`. Returns nil if it is incomplete or invalid.
    package static func header(_ bytes: ArraySlice<UInt8>) -> Header? {
        let start = bytes.startIndex
        guard bytes.count >= fixedHeaderCount, Array(bytes.prefix(4)) == magic,
            let algorithm = DigestAlgorithm(code: bytes[start + 5]),
            [0, compressedFlag, compressedFlag | deflateFlag, deltaFlag].contains(bytes[start + 4]),
            bytes.count >= headerCount(algorithm)
        else { return nil }
        let header = bytes.prefix(headerCount(algorithm))
        guard UInt32(littleEndian: header, at: 16) == checksum(header),
            let digest = try? Digest(algorithm, bytes: Array(header.dropFirst(fixedHeaderCount)))
        else { return nil }
        let stored = Int(UInt32(littleEndian: header, at: 8))
        let count = Int(UInt32(littleEndian: header, at: 12))
        let flags = bytes[start + 4]
        guard count <= maximumCount, flags == 0 ? stored == count : stored < count else { return nil }
        return Header(
            digest: digest, compressed: flags & compressedFlag != 0, isDeflated: flags & deflateFlag != 0,
            isDelta: flags & deltaFlag != 0, storedCount: stored, count: count)
    }

    /// Decodes a complete record and verifies the object against the record's digest.
    /// - Returns: nil if the record is corrupt or is a delta.
    package static func decode(_ record: [UInt8]) -> (digest: Digest, bytes: [UInt8])? {
        guard let header = header(record[...]), record.count == header.recordCount, !header.isDelta
        else { return nil }
        let payload = record[headerCount(header.digest.algorithm)...]
        let bytes: [UInt8]
        if header.compressed {
            let uncompressed = payload.withUnsafeBytes {
                decompress($0, count: header.count, isDeflated: header.isDeflated)
            }
            guard let inflated = uncompressed else { return nil }
            bytes = inflated
        } else {
            bytes = Array(payload)
        }
        guard Digest(header.digest.algorithm, of: bytes) == header.digest else { return nil }
        return (header.digest, bytes)
    }

    /// Like `decode`, for a record that was verified before. The checksum `seal` confirms that its bytes are
    /// unchanged.
    /// - Returns: nil if the bytes have changed or are not a record.
    static func decode(
        _ record: UnsafeRawBufferPointer, sealedBy seal: UInt32
    ) -> (digest: Digest, bytes: [UInt8])? {
        guard record.count >= fixedHeaderCount, RecordChecksum.of(record) == seal,
            let algorithm = DigestAlgorithm(code: record[5]), record.count >= headerCount(algorithm),
            let digest = try? Digest(
                algorithm, bytes: Array(record[fixedHeaderCount..<headerCount(algorithm)]))
        else { return nil }
        let payload = UnsafeRawBufferPointer(rebasing: record[headerCount(algorithm)...])
        guard record[4] & compressedFlag != 0 else { return (digest, Array(payload)) }
        let count = UInt32(littleEndian: record.loadUnaligned(fromByteOffset: 12, as: UInt32.self))
        guard count <= maximumCount else { return nil }
        let isDeflated = record[4] & deflateFlag != 0
        return decompress(payload, count: Int(count), isDeflated: isDeflated).map { (digest, $0) }
    }

    private static func decompress(
        _ source: UnsafeRawBufferPointer, count: Int, isDeflated: Bool
    ) -> [UInt8]? {
        if isDeflated { return DeflateBlock.unpack(source, length: count) }
        let bytes = [UInt8](unsafeUninitializedCapacity: count) { target, written in
            guard let from = source.baseAddress, let to = target.baseAddress else { return }
            let got = LZ4_decompress_safe(
                from.assumingMemoryBound(to: CChar.self),
                UnsafeMutableRawPointer(to).assumingMemoryBound(to: CChar.self), Int32(source.count),
                Int32(count))
            written = max(0, Int(got))
        }
        return bytes.count == count ? bytes : nil
    }
}
