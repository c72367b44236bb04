import Support

/// The strictly parsed first line of a request (RFC 9112 section 3).
struct RequestLine: Equatable {
    var method: HTTPMethod
    var target: String
    var query: String?
    var minorVersion: Int
    /// The authority, if the target is in absolute form.
    var authority: String?
    /// Whether the authority names the port on which the request arrived. Behind a load balancer, it may not.
    var namesPort = true

    private static let longestMethod = 32

    /// - Parameter port: The port on which the request arrived.
    init(parsing line: UnsafeRawBufferPointer, port: Int? = nil) throws(RequestRejection) {
        guard let methodEnd = ByteSearch.first(0x20, in: line), (1...Self.longestMethod).contains(methodEnd),
            line[..<methodEnd].allSatisfy(ByteClass.isToken)
        else { throw .malformed("The request line must start with a method and one space.") }
        let afterMethod = UnsafeRawBufferPointer(rebasing: line[(methodEnd + 1)...])
        guard let targetEnd = ByteSearch.first(0x20, in: afterMethod), targetEnd > 0 else {
            throw .malformed(
                "The request line must be: method, target, HTTP version, one space between each.")
        }
        let version = UnsafeRawBufferPointer(rebasing: afterMethod[(targetEnd + 1)...])
        let token = UnsafeRawBufferPointer(rebasing: line[..<methodEnd])
        minorVersion = try Self.minorVersion(version, method: token)
        method = HTTPMethod(token: token)
        if method == .other, ByteSearch.equal(token, "CONNECT") {
            throw RequestRejection(
                405, .proxying, "CONNECT is not supported: this node is a mirror, not a forward proxy.")
        }
        var bytes = UnsafeRawBufferPointer(rebasing: afterMethod[..<targetEnd])
        if bytes[0] == UInt8(ascii: "h"), let position = Self.authority(in: bytes, port: port) {
            authority = String(decoding: bytes[position.range], as: UTF8.self)
            namesPort = position.namesPort
            bytes = UnsafeRawBufferPointer(rebasing: bytes[position.range.upperBound...])
        }
        try Self.check(target: bytes, method: method)
        if let mark = ByteSearch.first(UInt8(ascii: "?"), in: bytes) {
            target = String(decoding: bytes[..<mark], as: UTF8.self)
            query = String(decoding: bytes[(mark + 1)...], as: UTF8.self)
            // This bounds every list that a route takes as a repeated parameter.
            let parameterLimit = 512
            guard bytes[mark...].count(where: { $0 == UInt8(ascii: "&") }) < parameterLimit else {
                throw RequestRejection(
                    414, .tooLarge, "The query has more than \(parameterLimit) parameters.")
            }
        } else {
            target = String(decoding: bytes, as: UTF8.self)
            query = nil
        }
    }

    private static func minorVersion(
        _ version: UnsafeRawBufferPointer, method: UnsafeRawBufferPointer
    ) throws(RequestRejection) -> Int {
        guard version.count == 8, ByteSearch.starts(version, with: "HTTP/"), version[6] == UInt8(ascii: "."),
            ASCII.isDigit(version[5]), ASCII.isDigit(version[7])
        else { throw .malformed("The request line must end in HTTP/1.1 or HTTP/1.0.") }
        guard version[5] == UInt8(ascii: "1") else {
            let advice =
                ByteSearch.equal(method, "PRI")
                ? "HTTP/2 is not supported: use HTTP/1.1." : "Only HTTP/1.1 and HTTP/1.0 are supported."
            throw RequestRejection(505, .unsupported, advice)
        }
        return version[7] == UInt8(ascii: "0") ? 0 : 1
    }

    /// Host and port of a target in absolute form (RFC 9112 section 3.2.2).
    private static func authority(
        in target: UnsafeRawBufferPointer, port: Int?
    ) -> (range: Range<Int>, namesPort: Bool)? {
        let isSecure = ByteSearch.starts(target, with: "https://")
        guard let port, isSecure || ByteSearch.starts(target, with: "http://") else { return nil }
        let start = isSecure ? 8 : 7
        guard let end = ByteSearch.first(UInt8(ascii: "/"), in: target, from: start) else { return nil }
        let text = String(decoding: target[start..<end], as: UTF8.self)
        let hasPort = text.contains(":") && !text.hasSuffix("]")
        return (start..<end, hasPort ? text.hasSuffix(":\(port)") : port == (isSecure ? 443 : 80))
    }

    private static func check(
        target: UnsafeRawBufferPointer, method: HTTPMethod
    ) throws(RequestRejection) {
        if target[0] == UInt8(ascii: "*") {
            guard target.count == 1, method == .options else {
                throw .malformed("The target * is valid only with OPTIONS.")
            }
            return
        }
        guard target[0] == UInt8(ascii: "/") else {
            if target.contains(UInt8(ascii: ":")) {
                throw RequestRejection(
                    400, .proxying, "The target must be a path: this node is a mirror, not a forward proxy.")
            }
            throw .malformed("The target must be a path that starts with /.")
        }
        guard ASCIIText.isTarget(target) else {
            throw .malformed("The target contains a byte that must be percent-encoded.")
        }
        var from = 0
        while let percent = ByteSearch.first(UInt8(ascii: "%"), in: target, from: from) {
            guard percent + 2 < target.count, ASCII.hexValue(target[percent + 1]) != nil,
                ASCII.hexValue(target[percent + 2]) != nil
            else { throw .malformed("The target contains an invalid percent-encoding.") }
            from = percent + 3
        }
    }
}
