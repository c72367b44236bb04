import Glibc
import Synchronization

/// Runs a program from the PATH to completion, with limits on time and output. It blocks, so call it only on
/// threads that may block.
package enum ChildProcess {
    package enum Failure: Error, Equatable {
        case missing
        case slow
        case tooMuch
        /// The caller stopped the program.
        case stopped
        case system(String)

        package var reason: String {
            switch self {
            case .missing: "program not found in the node's PATH"
            case .slow: "timed out"
            case .tooMuch: "output exceeds the size limit"
            case .stopped: "stopped before it finished"
            case .system(let reason): "failed to run: \(reason)"
            }
        }
    }

    /// The program to run and its limits.
    package struct Invocation {
        package var program: String
        package var arguments: [String]
        /// The standard input, at most 4 KiB.
        package var input: [UInt8] = []
        /// The descriptor of a file that is the standard input instead of `input`.
        package var inputFile: Int32?
        /// The environment, or nil to inherit the node's.
        package var environment: [String: String]?
        package var time: Duration
        /// The maximum time without a byte on standard output or standard error. If nil, only `time` applies.
        package var silence: Duration?
        /// Whether to run without a controlling terminal, so that the program cannot prompt for a password.
        var hasNoTerminal = false
        /// Polled several times per second. Returning true kills the program.
        var isUnwanted: @Sendable () -> Bool = { false }
        /// Polled likewise. While it returns true, the program and its children are suspended.
        package var isPaused: @Sendable () -> Bool = { false }

        package init(
            program: String, arguments: [String], input: [UInt8] = [], environment: [String: String]? = nil,
            time: Duration, silence: Duration? = nil, hasNoTerminal: Bool = false,
            isUnwanted: @escaping @Sendable () -> Bool = { false },
            isPaused: @escaping @Sendable () -> Bool = { false }
        ) {
            self.program = program
            self.arguments = arguments
            self.input = input
            self.environment = environment
            self.time = time
            self.silence = silence
            self.hasNoTerminal = hasNoTerminal
            self.isUnwanted = isUnwanted
            self.isPaused = isPaused
        }
    }

    /// The outcome of a program that has exited.
    package struct Ending {
        /// The exit status, or 128 plus the signal number if a signal killed the program.
        package var status: Int
        /// The last part of the standard error output.
        package var errors: [UInt8]
    }

    private static let errorsKept = 16 << 10
    private static let starting = Mutex(())

    /// - Parameters:
    ///   - input: The standard input, at most 4 KiB.
    ///   - limit: The maximum size of the standard output in bytes. Standard error is discarded.
    /// - Returns: The output and the exit status, which is 128 plus the signal number if a signal killed the
    ///   program.
    package static func run(
        _ program: String, _ arguments: [String], input: [UInt8], limit: Int, within time: Duration
    ) throws(Failure) -> (output: [UInt8], status: Int) {
        let invocation = Invocation(program: program, arguments: arguments, input: input, time: time)
        let (output, ending) = try run(invocation, limit: limit)
        return (output, ending.status)
    }

    /// - Parameter limit: The maximum size of the standard output in bytes.
    package static func run(_ invocation: Invocation, limit: Int) throws(Failure) -> (
        output: [UInt8], ending: Ending
    ) {
        var output: [UInt8] = []
        var isTooMuch = false
        let ending: Ending
        do throws(Failure) {
            ending = try run(invocation) { bytes in
                isTooMuch = output.count + bytes.count > limit
                if !isTooMuch { output += bytes }
                return !isTooMuch
            }
        } catch {
            throw isTooMuch ? .tooMuch : error
        }
        return (output, ending)
    }

    /// - Parameter consume: Receives the output in pieces. Returning false kills the program and throws
    ///   `stopped`.
    package static func run(
        _ invocation: Invocation, streamingTo consume: (UnsafeRawBufferPointer) -> Bool
    ) throws(Failure) -> Ending {
        precondition(invocation.input.count <= 4096, "more might not fit into the pipe")
        // Spawn under a lock, because a concurrent child would inherit a pipe before FD_CLOEXEC is set on it.
        let (stdin, stdout, stderr, child) = try starting.withLock { _ throws(Failure) in
            let (stdin, stdout, stderr) = (try Pipe(), try Pipe(), try Pipe())
            let child = try spawn(invocation, stdin: stdin.read, stdout: stdout.write, stderr: stderr.write)
            return (stdin, stdout, stderr, child)
        }
        defer {
            stdin.close()
            stdout.close()
            stderr.close()
        }
        // This process still has the read end open, so the write cannot raise SIGPIPE.
        let written = invocation.input.withUnsafeBytes { write(stdin.write, $0.baseAddress, $0.count) }
        stdin.close()
        stdout.closeWriting()
        stderr.closeWriting()
        var isReaped = false
        defer { if !isReaped { end(child) } }
        guard written == invocation.input.count else { throw .system("failed to write to standard input") }
        let ending = try attend(child, invocation, stdout, stderr, consume)
        isReaped = true
        return ending
    }

    private static func spawn(
        _ invocation: Invocation, stdin: Int32, stdout: Int32, stderr: Int32
    ) throws(Failure) -> pid_t {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, invocation.inputFile ?? stdin, 0)
        posix_spawn_file_actions_adddup2(&actions, stdout, 1)
        posix_spawn_file_actions_adddup2(&actions, stderr, 2)
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        // Use a new process group so that the program's children are killed with it. No signal is blocked or
        // ignored.
        var none = sigset_t()
        sigemptyset(&none)
        var all = sigset_t()
        sigfillset(&all)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setsigdefault(&attributes, &all)
        // A new session also creates a process group. The Glibc module does not export its flag,
        // POSIX_SPAWN_SETSID.
        let group = invocation.hasNoTerminal ? 0x80 : POSIX_SPAWN_SETPGROUP
        posix_spawnattr_setflags(
            &attributes, Int16(group | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        var words = list([invocation.program] + invocation.arguments)
        defer { for word in words { free(word) } }
        var settings = list(invocation.environment?.map { "\($0.key)=\($0.value)" } ?? [])
        defer { for setting in settings { free(setting) } }
        var child = pid_t()
        let code = settings.withUnsafeMutableBufferPointer { own in
            let settings = invocation.environment == nil ? environ : own.baseAddress
            return posix_spawnp(&child, invocation.program, &actions, &attributes, &words, settings)
        }
        guard code == 0 else { throw code == ENOENT ? .missing : .system(String(cString: strerror(code))) }
        return child
    }

    /// Returns the strings as a null-terminated array of C strings.
    private static func list(_ words: [String]) -> [UnsafeMutablePointer<CChar>?] {
        words.map { strdup($0) } + [nil]
    }

    private static func attend(
        _ child: pid_t, _ invocation: Invocation, _ stdout: Pipe, _ stderr: Pipe,
        _ consume: (UnsafeRawBufferPointer) -> Bool
    ) throws(Failure) -> Ending {
        let deadline = ContinuousClock.now + invocation.time
        var heard = ContinuousClock.now
        var errors: [UInt8] = []
        var status: Int?
        var isPaused = false
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 64 << 10, alignment: 16)
        defer { buffer.deallocate() }
        while true {
            var isQuiet = true
            for pipe in [stdout, stderr] {
                guard let count = try pipe.receive(into: buffer) else { continue }
                (isQuiet, heard) = (false, .now)
                let bytes = UnsafeRawBufferPointer(rebasing: buffer[..<count])
                if pipe === stderr {
                    errors += bytes
                    if errors.count > 2 * errorsKept { errors.removeFirst(errors.count - errorsKept) }
                } else if !consume(bytes) {
                    throw .stopped
                }
            }
            guard isQuiet else { continue }
            // All output has been read. Do not wait for EOF: other processes, such as a shared ssh
            // connection, may keep the pipes open.
            if let status { return Ending(status: status, errors: errors) }
            status = ending(of: child)
            if status != nil { continue }
            let now = ContinuousClock.now
            guard now < deadline, now < heard + (invocation.silence ?? invocation.time) else { throw .slow }
            guard !invocation.isUnwanted() else { throw .stopped }
            if invocation.isPaused() != isPaused {
                isPaused.toggle()
                kill(-child, isPaused ? SIGSTOP : SIGCONT)
            }
            if isPaused { heard = now }
            Pipe.wait(for: [stdout, stderr], atMost: min(deadline - now, .milliseconds(100)))
        }
    }

    /// Returns the exit status, or nil if the child is still running.
    private static func ending(of child: pid_t) -> Int? {
        var status: Int32 = 0
        guard waitpid(child, &status, WNOHANG) != 0 else { return nil }
        let signal = Int(status & 0x7F)
        return signal == 0 ? Int(status >> 8 & 0xFF) : 128 + signal
    }

    private static func end(_ child: pid_t) {
        kill(-child, SIGKILL)
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0, errno == EINTR {}
    }
}

/// A pipe whose descriptors are closed on exec.
private final class Pipe {
    private(set) var read: Int32 = -1
    private(set) var write: Int32 = -1

    init() throws(ChildProcess.Failure) {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw .system(String(cString: strerror(errno))) }
        (read, write) = (ends[0], ends[1])
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    }

    /// Reads the available bytes without blocking and returns their count, or nil if there are none.
    func receive(into buffer: UnsafeMutableRawBufferPointer) throws(ChildProcess.Failure) -> Int? {
        var wanted = pollfd(fd: read, events: Int16(POLLIN), revents: 0)
        guard read >= 0, poll(&wanted, 1, 0) > 0 else { return nil }
        let count = Glibc.read(read, buffer.baseAddress, buffer.count)
        if count > 0 { return count }
        if count < 0 {
            if errno == EINTR { return nil }
            throw .system(String(cString: strerror(errno)))
        }
        closeReading()
        return nil
    }

    /// Waits until a pipe is readable, or sleeps briefly if all are at EOF.
    static func wait(for pipes: [Pipe], atMost timeout: Duration) {
        var wanted = pipes.filter { $0.read >= 0 }.map {
            pollfd(fd: $0.read, events: Int16(POLLIN), revents: 0)
        }
        guard !wanted.isEmpty else {
            usleep(500)
            return
        }
        poll(&wanted, nfds_t(wanted.count), Int32(max(1, timeout / .milliseconds(1))))
    }

    func closeWriting() {
        if write >= 0 { Glibc.close(write) }
        write = -1
    }

    private func closeReading() {
        if read >= 0 { Glibc.close(read) }
        read = -1
    }

    func close() {
        closeWriting()
        closeReading()
    }

    deinit { close() }
}
