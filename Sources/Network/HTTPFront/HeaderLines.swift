import Glibc

/// The parsed header lines of a request, kept so that a later request with identical bytes need not be parsed
/// again.
final class HeaderLines: Sendable {
    let section: FieldSection
    /// Whole lines, each with its CRLF.
    let wire: [UInt8]
    /// Whether a request with these lines may get a cached response. It must have no credentials, because its
    /// response could be private, and no body, which would be left unread and parsed as the next request.
    let isPlain: Bool
    /// Whether the lines are valid in HTTP/1.1, keep the connection open, and ask for neither a range nor a condition.
    let allowsPublicFile: Bool
    let hash: UInt64

    /// The maximum size in bytes of the header lines that are kept.
    private static let longest = 1024

    init?(_ section: FieldSection, wire: [UInt8]) {
        guard wire.count <= Self.longest else { return nil }
        self.section = section
        self.wire = wire
        hash = wire.withUnsafeBytes { ByteSearch.hash($0) }
        isPlain = section.known.isDisjoint(with: [.authorization, .contentLength, .transferEncoding, .expect])
        allowsPublicFile = section.known.subtracting(.connection) == .host && !section.closes
    }

    /// Returns the end of the head if `bytes` contain exactly these header lines at `start`, followed by the
    /// empty line. Returns nil otherwise.
    @inline(__always)
    func end(in bytes: UnsafeRawBufferPointer, from start: Int) -> Int? {
        let end = start + wire.count
        guard bytes.count >= end + 2, bytes[end] == UInt8(ascii: "\r"), bytes[end + 1] == UInt8(ascii: "\n"),
            let location = bytes.baseAddress?.advanced(by: start),
            wire.withUnsafeBytes({ $0.baseAddress.map { memcmp($0, location, wire.count) == 0 } ?? true })
        else { return nil }
        return end + 2
    }
}
