import FoundationEssentials
import Glibc
import NodeTrust
import Support

/// Reads the identity and the time zone of this machine.
package enum LocalMachine {
    /// Nil without a permanent machine ID. Blocks.
    package static func identity() -> MachineIdentity? {
        func read(_ path: String) -> [UInt8]? { try? TextFile(path, limit: 1 << 16).bytes }
        guard !isTransient, let id = read("/etc/machine-id"), id.count >= 32 else { return nil }
        let names = (try? FileManager.default.contentsOfDirectory(atPath: "/sys/class/net")) ?? []
        // Virtual interfaces and random addresses change from one boot to the next.
        let permanent = names.map { "/sys/class/net/\($0)" }.filter {
            access("\($0)/device", F_OK) == 0 && read("\($0)/addr_assign_type")?.first == UInt8(ascii: "0")
        }
        return MachineIdentity(id: id, adapters: permanent.compactMap { read("\($0)/address") })
    }

    /// Whether the identity can change at a restart. A container may move between hosts, and on a read-only root,
    /// systemd mounts a new ID from /run at each boot.
    private static var isTransient: Bool {
        if getenv("KUBERNETES_SERVICE_HOST") != nil || getenv("container") != nil { return true }
        var (etc, run) = (stat(), stat())
        return stat("/etc/machine-id", &etc) == 0 && stat("/run/machine-id", &run) == 0
            && (etc.st_dev, etc.st_ino) == (run.st_dev, run.st_ino)
    }

    package static var timeZone: String? {
        let setting =
            getenv("TZ").map { String(cString: $0) }
            ?? (try? FileManager.default.destinationOfSymbolicLink(atPath: "/etc/localtime"))
        return setting?.drop { $0 == ":" }.split(separator: "/").split(separator: "zoneinfo").last?.joined(
            separator: "/")
    }
}
