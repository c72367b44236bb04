import ServerTesting

/// A loopback port that is reserved for this process.
func freePort() throws -> UInt16 { UInt16(try ServerTesting.freePort()) }
