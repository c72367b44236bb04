import CLinux
import Glibc
import Support
import Synchronization

/// Starts the running program again in this process, with the same ID, arguments and environment
/// (docs/architecture.md, "Restarts").
///
/// The program is always the one that is running, even if its file has been replaced or deleted. The state that it hands
/// over therefore has no format that releases share.
package enum ProcessRestart {
    /// The process as it was started.
    private struct Origin {
        let thread: ThreadAttributes
        /// The descriptors that the parent has passed, such as that of a lock.
        let descriptors: [Int32]
    }

    private struct Message: Codable {
        let thread: ThreadAttributes
        let state: String
    }

    private static let program = "/proc/self/exe"
    private static let descriptorDirectory = "/proc/self/fd"
    /// The name of the memory file with the `Message`, which needs no disk space.
    private static let messageName = "edgenode-restart"

    private static let origin = Mutex<Origin?>(nil)
    private static let receivedState = Mutex<String?>(nil)

    /// Call it on the main thread, before any other thread starts and before privileges are dropped.
    package static func prepare() {
        if let message = takeMessage() {
            message.thread.applyName()
            receivedState.withLock { $0 = message.state }
            Signals.release()
        }
        let inherited = openDescriptors.filter { fcntl($0, F_GETFD) == 0 }
        origin.withLock { $0 = Origin(thread: .current, descriptors: inherited) }
    }

    /// Returns the state that was passed to `execute`, or nil if the process has not restarted. It is returned once.
    package static func takeState() -> [UInt8]? {
        receivedState.withLock { $0.take() }.map { Array($0.utf8) }
    }

    /// Finds the usual reasons for which `execute` would fail, while the node can still go on serving.
    package static func check() throws(CommandFailure) {
        guard access(program, X_OK) == 0 else { throw failure("cannot execute \(program)") }
    }

    /// - Parameter kept: the descriptors that stay open, besides those with which the process was started.
    /// - Throws: `CommandFailure`, after which the process must exit.
    package static func execute(passing state: some Encodable, keeping kept: [Int32] = []) throws -> Never {
        let origin = origin.withLock { $0 } ?? Origin(thread: .current, descriptors: [0, 1, 2])
        let text = String(decoding: try JSONCoding.encode(state), as: UTF8.self)
        let message = try memoryFile(with: JSONCoding.encode(Message(thread: origin.thread, state: text)))
        // SwiftNIO opens its sockets and event queues without close-on-exec.
        for descriptor in openDescriptors where !origin.descriptors.contains(descriptor) {
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        }
        for descriptor in kept + [message] { _ = fcntl(descriptor, F_SETFD, 0) }
        origin.thread.apply()
        Signals.holdForNextProgram()
        execv(program, CommandLine.unsafeArgv)
        throw failure("cannot execute \(program)")
    }

    private static func failure(_ what: String) -> CommandFailure {
        CommandFailure(.unavailable, "the node cannot restart itself: \(what): \(ErrorMessage.system(errno))")
    }

    private static func memoryFile(with bytes: [UInt8]) throws(CommandFailure) -> Int32 {
        let descriptor = linux_memory_file(messageName)
        guard descriptor >= 0, write(descriptor, bytes, bytes.count) == bytes.count else {
            throw failure("cannot create a file in memory")
        }
        return descriptor
    }

    private static func takeMessage() -> Message? {
        guard let descriptor = openDescriptors.first(where: isMessage) else { return nil }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: max(0, lseek(descriptor, 0, SEEK_END)))
        guard pread(descriptor, &bytes, bytes.count, 0) == bytes.count else { return nil }
        return try? JSONCoding.decode(Message.self, from: bytes)
    }

    private static func isMessage(_ descriptor: Int32) -> Bool {
        let expected = Array("/memfd:\(messageName) ".utf8).map { CChar(truncatingIfNeeded: $0) }
        var target = [CChar](repeating: 0, count: expected.count)
        _ = readlink("\(descriptorDirectory)/\(descriptor)", &target, target.count)
        return target == expected
    }

    private static var openDescriptors: [Int32] {
        guard let directory = opendir(descriptorDirectory) else { return [] }
        defer { closedir(directory) }
        var descriptors: [Int32] = []
        while let entry = readdir(directory) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if let descriptor = Int32(name), descriptor != dirfd(directory) { descriptors.append(descriptor) }
        }
        return descriptors
    }
}
