import Dispatch
import Glibc
import Synchronization

/// The signals that a running node handles, as a stream.
package enum Signals {
    package enum Event: Sendable {
        /// SIGTERM or SIGINT.
        case stop
        /// SIGHUP.
        case reload
    }

    private static let numbers = [SIGTERM, SIGINT, SIGHUP]

    /// The handler writes the number of each signal to this pipe.
    private static let queue: (read: Int32, write: Int32) = {
        var ends: [Int32] = [-1, -1]
        _ = pipe(&ends)
        for end in ends {
            _ = fcntl(end, F_SETFD, FD_CLOEXEC)
            _ = fcntl(end, F_SETFL, O_NONBLOCK)
        }
        return (ends[0], ends[1])
    }()
    private static let hasReceivedStop = Atomic(false)
    /// The thread that is about to call execve(2), or 0.
    private static let executingThread = Atomic<pthread_t>(0)

    /// Handles SIGTERM, SIGINT and SIGHUP for the rest of the process's life. Call it once.
    package static func events() -> AsyncStream<Event> {
        installHandlers()
        let (stream, continuation) = AsyncStream<Event>.makeStream()
        let source = DispatchSource.makeReadSource(fileDescriptor: queue.read, queue: .global())
        source.setEventHandler {
            var number: UInt8 = 0
            while read(queue.read, &number, 1) == 1 { continuation.yield(number == SIGHUP ? .reload : .stop) }
        }
        source.resume()
        let owner = SourceOwner(source)
        continuation.onTermination = { _ in owner.cancel() }
        return stream
    }

    /// Keeps the signals for `events` from now on.
    private static func installHandlers() {
        // The handler must not be the first to use the pipe, which is created lazily.
        _ = queue
        for number in numbers { signal(number) { Signals.handle($0) } }
    }

    /// Undoes `holdForNextProgram` in the new program.
    static func release() {
        installHandlers()
        var held = handledSet
        pthread_sigmask(SIG_UNBLOCK, &held, nil)
    }

    /// Leaves the signals pending for the program that the calling thread is about to execute, so that none is lost. That
    /// includes a stop signal that has already arrived.
    static func holdForNextProgram() {
        var held = handledSet
        pthread_sigmask(SIG_SETMASK, &held, nil)
        executingThread.store(pthread_self(), ordering: .sequentiallyConsistent)
        if hasReceivedStop.load(ordering: .sequentiallyConsistent) { raise(SIGTERM) }
    }

    private static var handledSet: sigset_t {
        var set = sigset_t()
        sigemptyset(&set)
        for number in numbers { sigaddset(&set, number) }
        return set
    }

    /// May call only async-signal-safe functions.
    private static func handle(_ number: Int32) {
        let savedError = errno
        defer { errno = savedError }
        if number != SIGHUP { hasReceivedStop.store(true, ordering: .sequentiallyConsistent) }
        let thread = executingThread.load(ordering: .sequentiallyConsistent)
        guard thread == 0 else {
            pthread_kill(thread, number)
            return
        }
        var byte = UInt8(truncatingIfNeeded: number)
        _ = write(queue.write, &byte, 1)
    }

    private final class SourceOwner: @unchecked Sendable {
        // Sendable: a dispatch source may be cancelled from any thread.
        private let source: any DispatchSourceRead
        init(_ source: any DispatchSourceRead) { self.source = source }
        func cancel() { source.cancel() }
    }
}
