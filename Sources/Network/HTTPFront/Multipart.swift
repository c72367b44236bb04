import NIOCore

/// A `multipart/byteranges` body, which carries several ranges in one response (RFC 9110 section 14.6).
package struct Multipart {
    private(set) var parts: [BodyPart] = []
    private(set) var length: Int64 = 0
    let contentType: String

    /// `boundary` must not occur in the body. A random boundary ensures this.
    init(ranges: [Range<Int64>], of body: Response.Body, contentType: String?, boundary: String) {
        self.contentType = Self.contentType(boundary)
        let total = body.length ?? 0
        for range in ranges {
            let head = Self.head(
                of: range, total: total, contentType: contentType, boundary: boundary, isFirst: parts.isEmpty)
            append(.bytes(ByteBuffer(string: head)))
            switch body.sliced(range) {
            case .bytes(let buffer): append(.bytes(buffer))
            case .array(let bytes): append(.bytes(ByteBuffer(bytes: bytes)))
            case .file(let slice): append(.file(slice))
            case .none, .stream: preconditionFailure("only sliceable bodies have ranges")
            }
        }
        append(.bytes(ByteBuffer(string: Self.end(boundary))))
    }

    package static func contentType(_ boundary: String) -> String {
        "multipart/byteranges; boundary=\(boundary)"
    }

    /// Returns the delimiter and headers that precede a range.
    /// - Parameters: `total` is the length of the whole body, `contentType` its type.
    package static func head(
        of range: Range<Int64>, total: Int64, contentType: String?, boundary: String, isFirst: Bool
    ) -> String {
        (isFirst ? "" : "\r\n") + "--\(boundary)\r\n" + (contentType.map { "Content-Type: \($0)\r\n" } ?? "")
            + "Content-Range: bytes \(range.lowerBound)-\(range.upperBound - 1)/\(total)\r\n\r\n"
    }

    package static func end(_ boundary: String) -> String { "\r\n--\(boundary)--\r\n" }

    private mutating func append(_ part: BodyPart) {
        length += part.count
        parts.append(part)
    }
}

extension BodyPart {
    /// The size of the part in bytes.
    var count: Int64 {
        switch self {
        case .bytes(let buffer): Int64(buffer.readableBytes)
        case .file(let slice): slice.count
        }
    }
}
