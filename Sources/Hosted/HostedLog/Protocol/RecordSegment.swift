import Support

/// The contents of an object in a bucket's log: records, in no particular order (Sources/Hosted/bucket-format.md).
package enum RecordSegment {
    package static let byteLimit = 64 << 20
    private static let header = Array("edgenode-records-v1\n".utf8)

    /// Returns segments that each end with the first record past `size` bytes.
    package static func encode(_ records: [HostedRecord], size: Int) -> [[UInt8]] {
        var (segments, writer) = ([[UInt8]](), WireWriter())
        for (index, record) in records.enumerated() {
            if writer.count == 0 { writer.write(header) }
            record.write(to: &writer)
            guard writer.count >= size || index == records.count - 1 else { continue }
            segments.append(writer.bytes)
            writer = WireWriter()
        }
        return segments
    }

    package static func appending(_ record: HostedRecord, to segment: [UInt8]) -> [UInt8] {
        var writer = WireWriter()
        record.write(to: &writer)
        return segment + writer.bytes
    }

    package static func parse(_ bytes: [UInt8]) throws(WireError) -> [HostedRecord] {
        guard bytes.starts(with: header) else { throw .malformed("unknown format") }
        var (reader, records) = (WireReader(bytes.dropFirst(header.count)), [HostedRecord]())
        while !reader.isAtEnd { records.append(try HostedRecord(from: &reader)) }
        return records
    }
}
