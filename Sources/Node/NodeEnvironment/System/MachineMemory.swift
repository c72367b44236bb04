import Glibc
import Support

/// The memory available to the node.
enum MachineMemory {
    /// The default memory budget of the caches, in bytes.
    static var share: Int64 { min(512 << 20, available / 16) }

    /// The physical memory, or the limit of the node's service or container if that is lower.
    private static var available: Int64 {
        let machine = Int64(sysconf(Int32(_SC_PHYS_PAGES))) * Int64(sysconf(Int32(_SC_PAGESIZE)))
        return limits.reduce(max(machine, 256 << 20), min)
    }

    /// The memory limits of the process's cgroup and its ancestors (cgroup v2). Empty if there are none.
    private static var limits: [Int64] {
        guard let groups = read("/proc/self/cgroup"),
            let line = groups.split(separator: "\n").first(where: { $0.hasPrefix("0::/") })
        else { return [] }
        var path = String(line.dropFirst(3))
        var limits: [Int64] = []
        while true {
            let text = read("/sys/fs/cgroup\(path)/memory.max")
            if let text, let limit = Int64(text.filter { $0 != "\n" }) { limits.append(limit) }
            guard let slash = path.lastIndex(of: "/") else { return limits }
            path = String(path[..<slash])
        }
    }

    private static func read(_ path: String) -> String? {
        (try? TextFile(path)).map { String(decoding: $0.bytes, as: UTF8.self) }
    }
}
