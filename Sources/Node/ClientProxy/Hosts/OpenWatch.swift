import Glibc
import Support

/// Reports when any process opens or executes certain files (inotify(7)).
struct OpenWatch: Sendable {
    private let paths: [String]
    private let file: OpenFile

    /// - Parameter paths: files, or directories for all of their files. They need not exist.
    init(_ paths: [String]) throws {
        let descriptor = inotify_init1(Int32(IN_CLOEXEC))
        guard descriptor >= 0 else {
            throw CommandFailure(
                .unavailable,
                "cannot watch \(paths[0]): \(ErrorMessage.system(errno)); raise fs.inotify.max_user_instances"
            )
        }
        self.paths = paths
        file = OpenFile(owning: descriptor)
        renew()
    }

    /// Follows the files that have been created or replaced.
    func renew() {
        for path in paths { inotify_add_watch(file.descriptor, path, UInt32(IN_OPEN)) }
    }

    /// Blocks until `next` would return at once, or the time has passed.
    func hasNext(within timeout: Duration) -> Bool {
        var events = [pollfd(fd: file.descriptor, events: Int16(POLLIN), revents: 0)]
        return StreamSocket.wait(for: &events, until: .now + timeout)
    }

    /// Blocks until files have been opened, and returns their names in the directory. That of a watched file is empty.
    func next() -> Set<String> {
        var buffer = [UInt8](repeating: 0, count: 4096)
        let count = read(file.descriptor, &buffer, buffer.count)
        var names: Set<String> = []
        var offset = 0
        while offset < count {
            let event = buffer.withUnsafeBytes {
                $0.loadUnaligned(fromByteOffset: offset, as: inotify_event.self)
            }
            let start = offset + MemoryLayout<inotify_event>.size
            offset = start + Int(event.len)
            guard event.mask & UInt32(IN_OPEN) != 0 else { continue }
            names.insert(String(decoding: buffer[start..<offset].prefix { $0 != 0 }, as: UTF8.self))
        }
        return names
    }
}
