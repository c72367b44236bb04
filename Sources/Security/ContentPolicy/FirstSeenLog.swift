import Glibc
import Logging
import NIOPosix
import Support
import Synchronization

/// When the node first saw each version and tag (Sources/Security/state-formats.md). If a record is lost, the age is
/// counted again.
package final class FirstSeenLog: Sendable {
    private struct State {
        /// By 128 bits of the name's hash. With 64, a publisher could prepare two names that share an age.
        var times: [UInt128: Int] = [:]
        var hasWarned = false
        var unsaved: [UInt8] = []
        var isLoaded = false
    }

    private static let (recordSize, limit) = (24, 2_000_000)
    /// 2025-01-01. A clock that shows an earlier time is not set, and its times would later count as very old.
    private static let earliestTime = 1_735_689_600

    private let path: String
    private let logger: Logger
    private let state = Mutex(State())
    private let file = Mutex(())

    package init(path: String, logger: Logger) { (self.path, self.logger) = (path, logger) }

    private static func number(_ bytes: some Collection<UInt8>) -> UInt128 {
        bytes.prefix(16).reduce(0) { $0 << 8 | UInt128($1) }
    }

    func load() async {
        guard !state.withLock({ exchange(&$0.isLoaded, with: true) }) else { return }
        _ = try? await NIOThreadPool.singleton.runIfActive { [self] in
            guard let stream = fopen(path, "re") else { return }
            defer { fclose(stream) }
            var (record, times) = ([UInt8](repeating: 0, count: Self.recordSize), [UInt128: Int]())
            while times.count < Self.limit, fread(&record, Self.recordSize, 1, stream) == 1 {
                times[Self.number(record)] = Int(clamping: Self.number(record[16...]))
            }
            state.withLock { [times] in $0.times.merge(times, uniquingKeysWith: min) }
        }
    }

    /// Returns when the name was first seen, or nil if it never was.
    /// - Parameter isSeen: whether the name is known to exist now.
    func time(of name: String, isSeen: Bool) -> Int? {
        let (hash, now) = (Digest(of: name.utf8).bytes.prefix(16), Glibc.time(nil))
        let key = Self.number(hash)
        let (time, startsSaving) = state.withLock { state -> (Int?, Bool) in
            // A time in the future is from a wrong clock.
            if let time = state.times[key], time <= now + 86_400 { return (time, false) }
            guard isSeen else { return (nil, false) }
            guard now >= Self.earliestTime, state.times.count < Self.limit else {
                if !exchange(&state.hasWarned, with: true) {
                    let cause = now < Self.earliestTime ? "the clock is not set" : "\(path) is full"
                    logger.error("minimum_age denies all new versions and tags, because \(cause)")
                }
                return (nil, false)
            }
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
