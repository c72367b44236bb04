import Glibc
import NIOPosix

/// An amount of disk space: a number of bytes, or a fraction of the disk.
package enum DiskAllowance: Sendable, Equatable {
    case bytes(Int64)
    /// From 0 to 1.
    case share(Double)

    /// The amount in bytes on a disk of `total` bytes.
    package func bytes(of total: Int64) -> Int64 {
        switch self {
        case .bytes(let bytes): bytes
        case .share(let share): Int64(share * Double(total))
        }
    }

    /// The total and free bytes of the file system that contains `folder`.
    package static func of(_ folder: String) async -> (total: Int64, free: Int64)? {
        // The call can block on a network file system.
        try? await NIOThreadPool.singleton.runIfActive { () -> (total: Int64, free: Int64)? in
            var disk = statvfs()
            guard statvfs(folder, &disk) == 0 else { return nil }
            let unit = Int64(disk.f_frsize)
            return (Int64(disk.f_blocks) * unit, Int64(disk.f_bavail) * unit)
        }
    }

    /// The amount in bytes on the file system that contains `folder`, or will once it is created.
    package func bytes(at folder: String) -> Int64 {
        if case .bytes(let bytes) = self { return bytes }
        var (folder, disk) = (folder, statvfs())
        while statvfs(folder, &disk) != 0 {
            guard folder != "/", let slash = folder.lastIndex(of: "/") else { return 0 }
            folder = slash == folder.startIndex ? "/" : String(folder[..<slash])
        }
        return bytes(of: Int64(disk.f_blocks) * Int64(disk.f_frsize))
    }
}

extension SettingKind where Value == DiskAllowance {
    /// A size, or a percentage such as "20%".
    static var room: SettingKind {
        SettingKind { (value: TOMLNode.Value) throws(InvalidSetting) -> DiskAllowance in
            guard case .string(let text) = value, text.trimmingSpaces().hasSuffix("%") else {
                return .bytes(try SettingKind<Int64>.size().read(value))
            }
            let digits = text.trimmingSpaces().dropLast().trimmingSpaces()
            guard let percent = Double(digits), (0...90).contains(percent) else {
                throw InvalidSetting(
                    "\"\(text)\" is not a valid percentage of the disk; use \"0%\" to \"90%\"")
            }
            return .share(percent / 100)
        }
    }
}
