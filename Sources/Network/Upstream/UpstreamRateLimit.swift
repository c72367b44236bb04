/// The rate limit that an upstream reports, such as Docker Hub's `ratelimit-limit: 100;w=21600` and
/// `ratelimit-remaining: 76;w=21600`.
public struct UpstreamRateLimit: Sendable, Equatable {
    /// The number of requests allowed per window, if reported.
    public var limit: Int?
    /// The number of requests left in the current window, if reported.
    public var remaining: Int?
    /// The length of the window in seconds.
    public var window: Int?

    /// Whether less than half of the quota remains.
    package var isLow: Bool {
        guard let limit, let remaining else { return false }
        return remaining < limit - remaining
    }

    /// The headers that report the limit.
    package var headers: [(name: String, value: String)] {
        let suffix = window.map { ";w=\($0)" } ?? ""
        return [("RateLimit-Limit", limit), ("RateLimit-Remaining", remaining)].compactMap { name, count in
            count.map { (name, "\($0)\(suffix)") }
        }
    }

    /// Returns nil if neither header contains a number.
    init?(limit: String?, remaining: String?) {
        let (most, left) = (Self.parse(limit), Self.parse(remaining))
        guard most.count != nil || left.count != nil else { return nil }
        self.limit = most.count
        self.remaining = left.count
        window = most.window ?? left.window
    }

    private static func parse(_ text: String?) -> (count: Int?, window: Int?) {
        guard let text, text.utf8.count <= 200 else { return (nil, nil) }
        // Several windows may be listed; the first is the one that counts requests.
        let parts = text.prefix { $0 != "," }.split(separator: ";").map { $0.filter { $0 != " " } }
        let window = parts.dropFirst().first { $0.hasPrefix("w=") }.flatMap { Int($0.dropFirst(2)) }
        return (parts.first.flatMap { Int($0) }.flatMap { $0 >= 0 ? $0 : nil }, window)
    }
}
