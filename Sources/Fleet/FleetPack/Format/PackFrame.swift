import Support

/// The parent's response to the request for one resource.
package struct PackEntry: Sendable, Equatable {
    enum Kind: Sendable, Equatable {
        case notFound
        /// The body is the resource.
        /// - Parameter reason: why it is not the requested delta, as a label of `edgenode_layers_whole_total`.
        case whole(reason: String)
        case metadata(size: Int64)
        /// The body is a delta for a resource with this digest and size.
        case delta(Digest, size: Int64)
    }

    /// The largest body, in bytes. Larger ones have their own requests, which resume at any byte.
    static let bodyLimit = 256 << 10

    var resource: PackResource
    var kind: Kind
    var isPublic = false
    var contentType = ""
    /// `Edgenode-Tag-Time`.
    var tagTime: Int64?
    var body: [UInt8] = []
}

/// A unit of a pack (Sources/Fleet/pack-format.md).
package enum PackFrame: Sendable, Equatable {
    /// Keeps the connection open.
    case heartbeat
    case entry(PackEntry)
    /// The item at this position of the request has no further entries.
    case finished(Int)
    /// Ends a response whose other entries are not ready.
    case pending
    case end

    static let contentType = "application/vnd.edgenode.pack"
    fileprivate static let byteLimit = PackEntry.bodyLimit + 1024

    /// - Parameter following: the number of bytes of an entry's body that the caller appends.
    package func encoded(following: Int = 0) -> [UInt8] {
        var payload = WireWriter()
        switch self {
        case .heartbeat: payload.write(UInt8(0))
        case .entry(let entry):
            payload.write(UInt8(1))
            entry.write(to: &payload)
        case .finished(let position):
            payload.write(UInt8(2))
            payload.writeNumber(position)
        case .pending: payload.write(UInt8(3))
        case .end: payload.write(UInt8(4))
        }
        var frame = WireWriter()
        frame.write(UInt32(payload.count + following))
        return frame.bytes + payload.bytes
    }

    fileprivate init(payload: ArraySlice<UInt8>) throws(WireError) {
        var reader = WireReader(payload)
        switch try reader.read(UInt8.self) {
        case 1: self = .entry(try PackEntry(from: &reader))
        case 2: self = .finished(try reader.readPosition())
        case 3: self = .pending
        case 4: self = .end
        // A later release may add frames.
        default: self = .heartbeat
        }
    }
}

/// Splits the bytes of a pack into frames, wherever they are cut.
package struct PackParser: Sendable {
    private var buffer: [UInt8] = []
    private var start = 0

    package init() {}

    package mutating func append(_ bytes: some Sequence<UInt8>) {
        buffer.removeFirst(start)
        start = 0
        buffer.append(contentsOf: bytes)
    }

    /// Returns nil until another frame is complete.
    package mutating func next() throws(WireError) -> PackFrame? {
        var reader = WireReader(buffer[start...])
        guard reader.remaining >= 4 else { return nil }
        let length = Int(try reader.read(UInt32.self))
        guard length <= PackFrame.byteLimit else { throw .malformed("a frame is too long") }
        guard reader.remaining >= length else { return nil }
        start += 4 + length
        return try PackFrame(payload: try reader.readBytes(length))
    }
}

extension PackEntry {
    static let contentTypeLimit = 255

    fileprivate func write(to writer: inout WireWriter) {
        resource.write(to: &writer)
        writer.write(UInt8((isPublic ? 1 : 0) | (tagTime == nil ? 0 : 2)))
        if let tagTime { writer.write(tagTime) }
        writer.writeText(contentType)
        switch kind {
        case .notFound: writer.write(UInt8(1))
        case .whole(let reason):
            writer.write(UInt8(2))
            writer.writeText(reason)
        case .metadata(let size):
            writer.write(UInt8(3))
            writer.writeNumber(UInt64(size))
        case .delta(let digest, let size):
            writer.write(UInt8(4))
            digest.write(to: &writer)
            writer.writeNumber(UInt64(size))
        }
        writer.write(body)
    }

    fileprivate init(from reader: inout WireReader) throws(WireError) {
        resource = try PackResource(from: &reader)
        let flags = try reader.read(UInt8.self)
        isPublic = flags & 1 != 0
        if flags & 2 != 0 { tagTime = try reader.read(Int64.self) }
        contentType = try reader.readText(limit: Self.contentTypeLimit)
        switch try reader.read(UInt8.self) {
        case 1: kind = .notFound
        case 2: kind = .whole(reason: try reader.readText(limit: 64))
        case 3: kind = .metadata(size: Int64(try reader.readNumber(limit: 1 << 50)))
        case 4: kind = .delta(try Digest(from: &reader), size: Int64(try reader.readNumber(limit: 1 << 50)))
        default: throw .malformed("unknown kind of entry")
        }
        body = Array(reader.rest)
    }
}
