import Testing

@testable import NodeEnvironment

@Suite struct MachineMemoryTests {
    @Test(arguments: [
        ("0::/\n", ["memory.max", "memory.high"]),
        ("0::/a:b\n", ["memory.max", "memory.high", "a:b/memory.max", "a:b/memory.high"]),
        ("5:cpu:/x\n4:memory:/a\n", ["memory/memory.limit_in_bytes", "memory/a/memory.limit_in_bytes"]),
        ("", []),
    ])
    func findsTheLimitsOfACgroupAndItsAncestors(groups: String, files: [String]) {
        #expect(MachineMemory.limitFiles(of: groups) == files.map { "/sys/fs/cgroup/" + $0 })
    }

    /// The limit is 256 MiB, so the margin is 48 MiB.
    @Test(arguments: [
        ("90000 35840 10240 1 0 1 0\n", 4096, 1000, 108),
        ("90000 8960 2560 1 0 1 0\n", 16384, 1000, 108),
        ("90000 35840 10240 1 0 1 0\n", 4096, 40, -8),
        ("", 4096, 1000, 208),
    ])
    func headroomIsBoundedByTheLimitAndTheMachine(
        statm: String, pageSize: Int, available: Int, mebibytes: Int
    ) {
        let meminfo =
            "MemTotal: 2000000 kB\nMemFree: 1 kB\nMemAvailable:   \(available << 10) kB\nBuffers: 2 kB\n"
        let headroom = MachineMemory.headroom(
            limit: 256 << 20, statm: statm, meminfo: meminfo, pageSize: Int64(pageSize))
        #expect(headroom == Int64(mebibytes) << 20)
    }
}
