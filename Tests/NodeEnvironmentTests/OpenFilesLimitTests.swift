import NodeEnvironment
import Testing

@Suite("The limit of open files")
struct OpenFilesLimitTests {
    @Test(
        arguments: [
            (4096, 1024, 341), (4096, 1 << 20, 4096), (4096, .max, 4096), (100, 40, 13), (1, 1, 1), (9, 0, 9),
        ]
            as [(Int, UInt64, Int)])
    func limitsConnectionsToAvailableFileDescriptors(wanted: Int, files: UInt64, expected: Int) {
        #expect(OpenFilesLimit.connections(wanted, files: files) == expected)
    }

    @Test(arguments: [(341, 1024, 294), (4096, 20_000, 10_332), (4096, 65_536, 50_176), (4096, 1024, 0)])
    func reservesConnectionsForSites(connections: Int, files: Int, expected: Int) {
        #expect(OpenFilesLimit.reservedConnections(besides: connections, files: files) == expected)
    }
}
