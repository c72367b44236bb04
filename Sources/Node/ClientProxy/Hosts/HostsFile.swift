import FoundationEssentials
import Glibc
import Support

/// /etc/hosts, or a container's copy of it. All methods block.
///
/// The file is changed in place, so it keeps its owner, mode, label, links and mounts. Entries are normally appended
/// and later cut off, which never touches another line.
struct HostsFile {
    static let systemPath = "/etc/hosts"

    let path: String
    /// The service's names, as for `HostsEntries`.
    var registries: Set<String> = [] { didSet { if registries != oldValue { cached = nil } } }
    private let sizeLimit: Int
    private var cached: (stamp: String, bytes: [UInt8], entries: HostsEntries)?

    init(path: String = systemPath, sizeLimit: Int = 64 << 20) {
        self.path = path
        self.sizeLimit = sizeLimit
    }

    /// Returns the copies that docker has made for its containers. One with the host's network has the entries of its start.
    static func copies(inDockerRoot root: String) -> [HostsFile] {
        let containers = (try? FileManager.default.contentsOfDirectory(atPath: root + "/containers")) ?? []
        return containers.map { HostsFile(path: "\(root)/containers/\($0)/hosts", sizeLimit: 1 << 20) }
    }

    mutating func read() throws -> HostsEntries { try load().entries }

    /// Makes these addresses the service's entries.
    /// - Returns: whether the file has changed.
    @discardableResult
    mutating func write(_ addresses: [String: [String]]) throws -> Bool {
        for _ in 1...3 {
            let present = try load()
            let text = present.entries.text(with: addresses)
            guard text != present.bytes else { return false }
            let descriptor = open(path, O_WRONLY | O_CLOEXEC | O_NONBLOCK)
            guard descriptor >= 0 else { throw failure(errno) }
            defer { close(descriptor) }
            cached = nil
            // Another program may have changed the file since it was read.
            guard stamp == present.stamp else { continue }
            try replace(present.bytes, with: text, in: descriptor)
            return true
        }
        throw failure(EBUSY)
    }

    private var stamp: String {
        var status = stat()
        stat(path, &status)
        return "\(status.st_ino) \(status.st_size) \(status.st_ctim.tv_sec).\(status.st_ctim.tv_nsec)"
    }

    private mutating func load() throws -> (stamp: String, bytes: [UInt8], entries: HostsEntries) {
        let stamp = stamp
        if let cached, cached.stamp == stamp { return cached }
        let bytes = try TextFile(path, limit: sizeLimit).bytes
        let loaded = (stamp, bytes, HostsEntries(parsing: bytes, registries: registries))
        cached = loaded
        return loaded
    }

    private func replace(_ old: [UInt8], with new: [UInt8], in descriptor: Int32) throws {
        func write(_ bytes: ArraySlice<UInt8>) -> Int32 {
            lseek(descriptor, off_t(bytes.startIndex), SEEK_SET)
            return bytes.withUnsafeBytes { writeAll($0, to: descriptor) }
        }

        // The file grows first, so that a full disk leaves it as it was.
        var code = write(new.dropFirst(old.count))
        guard code == 0 else {
            _ = ftruncate(descriptor, off_t(old.count))
            throw failure(code)
        }
        let common = min(old.count, new.count)
        if memcmp(old, new, common) != 0 {
            // Empty lines keep the file valid until it is truncated.
            let padded = new + repeatElement(UInt8(ascii: "\n"), count: old.count - common)
            let start = (0..<common).first { old[$0] != new[$0] } ?? 0
            code = write(padded[start..<old.count])
            guard code == 0 else { throw failure(code) }
            guard fsync(descriptor) == 0 else { throw failure(errno) }
        }
        guard new.count >= old.count || ftruncate(descriptor, off_t(new.count)) == 0 else {
            throw failure(errno)
        }
    }

    private func failure(_ code: Int32) -> CommandFailure {
        CommandFailure(.cannotCreate, "cannot write \(path): \(ErrorMessage.system(code))")
    }
}
