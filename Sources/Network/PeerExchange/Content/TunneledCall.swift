package import Support

/// An HTTP request that a member tunnels to a parent. It gets the response that a client would get, with one
/// part of the body (Sources/Gossip/wire-formats.md).
package struct TunneledRequest: Hashable, Sendable {
    package struct Field: Hashable, Sendable {
        package let name: String
        package let value: String

        package init(_ name: String, _ value: String) { (self.name, self.value) = (name, value) }
    }

    static let fieldLimit = 32
    static let textLimit = 16 << 10

    /// Whether only the headers are requested.
    package let isHead: Bool
    /// Path and query.
    package let target: String
    /// The offset of the first requested body byte.
    package let offset: Int64
    /// The maximum number of body bytes to return.
    package let count: Int64
    package let fields: [Field]

    package init(
        _ target: String, isHead: Bool = false, offset: Int64 = 0, count: Int64 = PeerExchange.pieceLength,
        fields: [Field] = []
    ) {
        (self.target, self.isHead, self.offset, self.count) = (target, isHead, offset, count)
        self.fields = fields
    }

    func write(to writer: inout WireWriter) {
        writer.write(UInt8(isHead ? 1 : 0))
        writer.writeText(target)
        writer.write(offset)
        writer.write(UInt32(count))
        Self.write(fields, to: &writer)
    }

    init(from reader: inout WireReader) throws(WireError) {
        isHead = try reader.read(UInt8.self) & 1 != 0
        target = try reader.readText(limit: Self.textLimit)
        offset = try reader.read()
        count = Int64(try reader.read(UInt32.self))
        guard (0...PeerExchange.sizeLimit).contains(offset), (1...PeerExchange.pieceLength).contains(count),
            target.hasPrefix("/"), Array(target.utf8).withUnsafeBytes(ASCIIText.isTarget)
        else {
            throw .malformed(
                "invalid request to the parent for \(count) bytes of \(target.prefix(40)) at offset \(offset)"
            )
        }
        fields = try Self.fields(from: &reader)
    }

    fileprivate static func write(_ fields: [Field], to writer: inout WireWriter) {
        writer.writeNumber(min(fields.count, fieldLimit))
        for field in fields.prefix(fieldLimit) {
            writer.writeText(field.name)
            writer.writeText(field.value)
        }
    }

    fileprivate static func fields(from reader: inout WireReader) throws(WireError) -> [Field] {
        var fields: [Field] = []
        for _ in 0..<(try reader.readCount(limit: fieldLimit)) {
            let name = try reader.readText(limit: 256)
            fields.append(Field(name, try reader.readText(limit: textLimit)))
        }
        return fields
    }
}

/// A parent's response to a `TunneledRequest`.
package struct TunneledResponse: Hashable, Sendable {
    package let status: UInt16
    package let fields: [TunneledRequest.Field]
    /// The size of the whole body in bytes, or nil if it is not known yet.
    package let total: Int64?
    /// At most one piece of the body, starting at the requested offset.
    package let body: [UInt8]

    package init(status: Int, fields: [TunneledRequest.Field], total: Int64?, body: [UInt8]) {
        self.status = UInt16(clamping: status)
        (self.fields, self.total, self.body) = (fields, total, body)
    }

    package var encoded: [UInt8] {
        var writer = WireWriter(capacity: body.count + 1024)
        writer.write(status)
        writer.write(total ?? -1)
        TunneledRequest.write(fields, to: &writer)
        writer.writeBlock(body)
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        status = try reader.read()
        let size: Int64 = try reader.read()
        guard (100...599).contains(status), size <= PeerExchange.sizeLimit else {
            throw .malformed("the parent sent an invalid status or size (status \(status), \(size) bytes)")
        }
        total = size < 0 ? nil : size
        fields = try TunneledRequest.fields(from: &reader)
        body = Array(try reader.readBlock(limit: Int(PeerExchange.pieceLength)))
    }
}
