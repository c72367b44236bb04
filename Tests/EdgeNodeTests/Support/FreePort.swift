import ServerTesting

@testable import NodeTestSupport

extension NodeProcess {
    /// A loopback port that is reserved for this process, for UDP and TCP.
    static func freePort() throws -> UInt16 { UInt16(try ServerTesting.freePort()) }
}
