/// The `[limits]` section: limits and timeouts for client connections.
package struct LimitSettings: Sendable, Equatable {
    package var connections = 4096
    package var connectionsPerAddress = 512
    package var headerSize: Int64 = 32 << 10
    package var requestSize: Int64 = 64 << 10
    package var headerTimeout = Duration.seconds(20)
    package var idleTimeout = Duration.seconds(75)
    package var stallTimeout = Duration.seconds(60)
    package var shutdownGrace = Duration.seconds(30)
}

extension LimitSettings: KeyedSection {
    package static let tableName = "limits"

    package static var keys: [SectionKey<Self>] {
        let timeout = Duration.milliseconds(100)...Duration.seconds(86_400)
        return [
            SectionKey("connections", \.connections, .integer(1...1_000_000), on: .reload),
            SectionKey(
                "connections_per_address", \.connectionsPerAddress, .integer(1...1_000_000), on: .reload),
            SectionKey("header_size", \.headerSize, .size(1024...(1 << 20)), on: .restart),
            SectionKey("request_size", \.requestSize, .size(0...(1 << 40)), on: .restart),
            SectionKey("header_timeout", \.headerTimeout, .duration(timeout), on: .restart),
            SectionKey("idle_timeout", \.idleTimeout, .duration(timeout), on: .restart),
            SectionKey("stall_timeout", \.stallTimeout, .duration(timeout), on: .restart),
            SectionKey("shutdown_grace", \.shutdownGrace, .duration(.zero...timeout.upperBound), on: .reload),
        ]
    }

    init(_ section: SectionReader) {
        self.init()
        read(section)
    }
}
