import Glibc
import Support

/// The memory available to the node.
package enum MachineMemory {
    /// The physical memory in bytes, or the limit of the node's service or container if that is lower.
    package static let limit: Int64 = {
        let machine = Int64(sysconf(Int32(_SC_PHYS_PAGES))) * pageSize
        let limits = limitFiles(of: read("/proc/self/cgroup") ?? "").compactMap { path in
            read(path).flatMap { Int64($0.filter { $0 != "\n" }) }
        }
        return limits.reduce(max(machine, 256 << 20), min)
    }()

    /// The default memory budget of the caches, in bytes.
    static var share: Int64 { min(512 << 20, limit / 16) }

    private static let pageSize = Int64(sysconf(Int32(_SC_PAGESIZE)))

    /// The bytes that the process can allocate now. It may be negative.
    package static var headroom: Int64 {
        headroom(
            limit: limit, statm: read("/proc/self/statm") ?? "", meminfo: read("/proc/meminfo") ?? "",
            pageSize: pageSize)
    }

    /// Leaves a margin for the program's code, the page cache, sockets and small allocations. A file that cannot be
    /// parsed sets no bound.
    static func headroom(limit: Int64, statm: String, meminfo: String, pageSize: Int64) -> Int64 {
        var free = limit
        // The second field counts the resident pages, and the third those among them that belong to files.
        let pages = statm.split(separator: " ").prefix(3).compactMap { Int64($0) }
        if pages.count == 3 { free -= (pages[1] - pages[2]) * pageSize }
        // Other processes may have taken the memory that the limit allows.
        let line = meminfo.utf8.split(separator: UInt8(ascii: "\n"), maxSplits: 3).first {
            $0.starts(with: "MemAvailable:".utf8)
        }
        if let line,
            let kibibytes = Substring(line).split(separator: " ").lazy.compactMap({ Int64($0) }).first
        {
            free = min(free, kibibytes << 10)
        }
        return free - min(64 << 20, (16 << 20) + limit / 8)
    }

    /// Returns the files that can hold a memory limit of a process, in cgroup v1 and v2.
    /// - Parameter groups: the content of `/proc/PID/cgroup`.
    static func limitFiles(of groups: String) -> [String] {
        groups.split(separator: "\n").flatMap { line -> [String] in
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { return [] }
            let names = fields[2].split(separator: "/")
            // Limits are inherited, and a container may see its own cgroup as the root.
            let paths = (0...names.count).map { names.prefix($0).map { "/\($0)" }.joined() }
            if fields[1].isEmpty {
                return paths.flatMap {
                    ["/sys/fs/cgroup\($0)/memory.max", "/sys/fs/cgroup\($0)/memory.high"]
                }
            }
            return fields[1] == "memory"
                ? paths.map { "/sys/fs/cgroup/memory\($0)/memory.limit_in_bytes" } : []
        }
    }

    private static func read(_ path: String) -> String? {
        (try? TextFile(path)).map { String(decoding: $0.bytes, as: UTF8.self) }
    }
}
