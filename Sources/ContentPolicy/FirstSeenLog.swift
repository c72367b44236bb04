import Glibc
import Logging
import NIOPosix
import Support
import Synchronization

/// When the node first saw each version and tag. The file has 16 bytes for each: the start of the name's SHA-256, and
/// the seconds since 1970, both big-endian. If a record is lost, the age is counted again.
package final class FirstSeenLog: Sendable {
    private struct State {
        var times: [UInt64: Int] = [:]
        var unsaved: [UInt8] = []
        var isLoaded = false
    }

    private static let (recordSize, limit) = (16, 4 << 20)

    private let path: String
    private let logger: Logger
    private let state = Mutex(State())
    private let file = Mutex(())

    package init(path: String, logger: Logger) { (self.path, self.logger) = (path, logger) }

    private static func number(_ bytes: some Collection<UInt8>) -> UInt64 {
        bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }

    func load() async {
        guard !state.withLock({ exchange(&$0.isLoaded, with: true) }) else { return }
        _ = try? await NIOThreadPool.singleton.runIfActive { [self] in
            guard let stream = fopen(path, "re") else { return }
            defer { fclose(stream) }
            var (record, times) = ([UInt8](repeating: 0, count: Self.recordSize), [UInt64: Int]())
            while times.count < Self.limit, fread(&record, Self.recordSize, 1, stream) == 1 {
                times[Self.number(record)] = Int(clamping: Self.number(record[8...]))
            }
            state.withLock { [times] in $0.times.merge(times, uniquingKeysWith: min) }
        }
    }

    /// Returns when the name was first seen, or nil if it never was.
    /// - Parameter isSeen: whether the name is known to exist now.
    func time(of name: String, isSeen: Bool) -> Int? {
        let (hash, now) = (Digest(of: name.utf8).bytes.prefix(8), Glibc.time(nil))
        let key = Self.number(hash)
        let (time, startsSaving) = state.withLock { state -> (Int?, Bool) in
            // A time in the future is from a wrong clock.
            if let time = state.times[key], time <= now + 86_400 { return (time, false) }
            guard isSeen, state.times.count < Self.limit else { return (nil, false) }
            state.times[key] = now
            state.unsaved += hash + withUnsafeBytes(of: Int64(now).bigEndian, Array.init)
            return (now, state.unsaved.count == Self.recordSize)
        }
        if startsSaving { NIOThreadPool.singleton.submit { _ in self.save() } }
        return time
    }

    private func save() {
        file.withLock { _ in
            let bytes = state.withLock { exchange(&$0.unsaved, with: []) }
            let descriptor = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
            defer { close(descriptor) }
            // This overwrites a record that was cut off.
            let end = lseek(descriptor, 0, SEEK_END) / Self.recordSize * Self.recordSize
            guard pwrite(descriptor, bytes, bytes.count, end) != bytes.count || fdatasync(descriptor) != 0
            else { return }
            logger.error(
                "failed to write \(path), so a restart resets the age of new versions: \(ErrorMessage.system(errno))"
            )
        }
    }
}
