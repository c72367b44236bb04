import Glibc

/// Preallocated spare files in a data directory, through which important state is saved when the disk is full.
///
/// A spare is overwritten and renamed, and the file that it replaces becomes a spare. Releasing space instead would not
/// work: the program that fills the disk would take it first, and ext4 would keep it for root. All methods block.
package struct DiskReserve: Sendable {
    private struct Spare {
        let path: String
        let capacity: Int
        let modified: Int
    }

    package static let directoryName = "state-reserve"
    /// The number of spares of each size.
    private static let standardSpares = [4 << 10: 16, 16 << 10: 12, 128 << 10: 6, 512 << 10: 3]
    /// A larger state file gets spares of its own, up to this size.
    private static let sizeLimit = 16 << 20
    private static let attemptLimit = 3

    private let directory: String

    /// Creates the reserve if the disk has room, and otherwise as much of it as fits.
    package static func create(in dataDirectory: String) {
        let directory = "\(dataDirectory)/\(directoryName)"
        mkdir(directory, 0o700)
        DiskReserve(directory: directory)?.refill(toFit: 0)
    }

    /// Finds the reserve for a file that is in a data directory or in one of its subdirectories.
    package init?(for path: String) {
        let parent = Self.parent(of: path)
        let found = [parent, parent + "/.."].lazy.compactMap {
            DiskReserve(directory: "\($0)/\(Self.directoryName)")
        }
        guard let reserve = found.first else { return nil }
        self = reserve
    }

    private init?(directory: String) {
        var status = stat()
        guard lstat(directory, &status) == 0, status.st_mode & S_IFMT == S_IFDIR, status.st_uid == geteuid()
        else { return nil }
        self.directory = directory
    }

    /// Replaces the spares that were used, as far as the disk has room.
    /// - Parameter size: that of a file which must still be saved after it has doubled.
    func refill(toFit size: Int) {
        var wanted = Self.standardSpares
        var largest = wanted.keys.max() ?? 1
        while largest < min(2 * size, Self.sizeLimit) { largest *= 2 }
        wanted[largest] = wanted[largest] ?? 3
        locked { _ in
            for (size, count) in wanted.sorted(by: { $0.key < $1.key }) {
                for index in 0..<count {
                    guard allocate("\(directory)/\(size).\(index)", size: size) else { return }
                }
            }
        }
    }

    /// Replaces a file atomically and durably without new disk space. The file gets mode 0600.
    /// - Returns: false if no spare can take the bytes. The file is then unchanged, unless only a sync has failed.
    package func write(_ bytes: [UInt8], to path: String) -> Bool {
        let isWritten = locked { reserve in
            let fitting = spares.filter { $0.capacity >= bytes.count }
            let smallest = fitting.sorted { ($0.capacity, $0.modified) < ($1.capacity, $1.modified) }
            for spare in smallest.prefix(Self.attemptLimit) {
                if overwrite(spare.path, with: bytes) { return move(spare.path, to: path, reserve: reserve) }
                // A copy-on-write file system needs new blocks, which this releases.
                unlink(spare.path)
            }
            return false
        }
        return isWritten ?? false
    }

    private var spares: [Spare] {
        guard let listing = opendir(directory) else { return [] }
        defer { closedir(listing) }
        var found: [Spare] = []
        while let entry = readdir(listing) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            let path = "\(directory)/\(name)"
            // A file with a second link is still in use, as after a crash in `move`.
            guard let status = Self.regularFile(path), status.st_nlink == 1, status.st_uid == geteuid() else {
                continue
            }
            found.append(
                Spare(path: path, capacity: Int(status.st_blocks) * 512, modified: status.st_mtim.tv_sec))
        }
        return found
    }

    /// Returns whether the spare is there. A used one stays until its replacement has space.
    private func allocate(_ path: String, size: Int) -> Bool {
        if let status = Self.regularFile(path), status.st_size == size, status.st_nlink == 1,
            status.st_mtim.tv_sec == 0
        {
            return true
        }
        let temporary = directory + "/new"
        unlink(temporary)
        let descriptor = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // The time marks a spare that has never had content.
        let unused = [timespec(), timespec()]
        if posix_fallocate(descriptor, 0, size) == 0, futimens(descriptor, unused) == 0,
            rename(temporary, path) == 0
        {
            return true
        }
        unlink(temporary)
        return false
    }

    private func overwrite(_ spare: String, with bytes: [UInt8]) -> Bool {
        let descriptor = open(spare, O_WRONLY | O_CLOEXEC | O_NOFOLLOW)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        return fchmod(descriptor, 0o600) == 0 && bytes.withUnsafeBytes { writeAll($0, to: descriptor) } == 0
            && ftruncate(descriptor, bytes.count) == 0 && fsync(descriptor) == 0
    }

    /// Renames a spare to `path`, and keeps the blocks of the file that was there.
    private func move(_ spare: String, to path: String, reserve: Int32) -> Bool {
        let replaced = directory + "/replaced"
        unlink(replaced)
        let isKept = Self.regularFile(path) != nil && link(path, replaced) == 0
        defer { unlink(replaced) }
        guard rename(spare, path) == 0 else { return false }
        let parent = open(Self.parent(of: path), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard parent >= 0 else { return false }
        defer { close(parent) }
        // The old file must not be overwritten while a crash could bring its name back.
        guard fsync(parent) == 0, fsync(reserve) == 0 else { return false }
        if isKept { rename(replaced, spare) }
        return true
    }

    /// Excludes other threads and processes. Returns nil if the reserve cannot be opened.
    @discardableResult
    private func locked<Value>(_ body: (Int32) -> Value) -> Value? {
        let descriptor = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        while flock(descriptor, LOCK_EX) != 0 { guard errno == EINTR else { return nil } }
        // A child process that is starting has a copy of the descriptor, so closing it would not unlock.
        defer { flock(descriptor, LOCK_UN) }
        return body(descriptor)
    }

    private static func regularFile(_ path: String) -> stat? {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG ? status : nil
    }

    private static func parent(of path: String) -> String {
        path.lastIndex(of: "/").map { String(path[..<$0]) } ?? "."
    }
}
