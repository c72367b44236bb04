/// Limits on the resources that clients may use.
public struct HTTPServerLimits: Sendable {
    /// The maximum length of the request line in bytes. Exceeding it returns 414.
    public var requestLine = 16 << 10
    /// The maximum total size of the header lines in bytes. Exceeding it returns 431.
    public var headerBytes = 32 << 10
    /// The maximum number of header lines. Exceeding it returns 431.
    public var headerLines = 100
    /// The maximum size of a request body in bytes. Exceeding it returns 413.
    public var requestBody: Int64 = 64 << 10
    /// The size of the `InputBudget` in bytes.
    public var inputBudget = 32 << 20
    /// The maximum number of open connections. Further connections get a 503 and are closed.
    public var connections = 4096
    /// The maximum number of open connections per address (per /64 in IPv6). Further connections get a 503
    /// and are closed. Loopback is exempt, because that traffic comes from a reverse proxy or the machine
    /// itself.
    public var connectionsPerAddress = 512
    /// Whether `connectionsPerAddress` also applies to loopback.
    public var limitsLoopback = false
    /// Returns whether a regular user of this machine has opened the connection with this descriptor. Such users do not
    /// get the last quarter of `connections`.
    package var isLocalUser: @Sendable (_ descriptor: Int32) -> Bool = { _ in false }
    /// The maximum number of connections that `ConnectionSlot.reserve` takes out of the limits above.
    public var reservedConnections = 16_384
    /// The number of requests after which a connection is closed.
    public var requestsPerConnection = 100_000
    /// The total capacity of the response caches in bytes. Event loops get two thirds, and acceptors the
    /// rest.
    public var answerBytes = 2 << 20

    public init() {}

    var parser: RequestParser.Limits {
        var limits = RequestParser.Limits()
        limits.requestLine = requestLine
        limits.headerBytes = headerBytes
        limits.headerLines = headerLines
        limits.body = requestBody
        return limits
    }
}
