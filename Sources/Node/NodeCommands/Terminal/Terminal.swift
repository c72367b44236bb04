import Glibc
import OperatorAPI
import Support
import Synchronization

/// The output of commands: results go to standard output, and everything else to standard error. Control
/// characters are escaped, because much of the text comes from nodes, registries and archives.
package enum Terminal {
    package static func show(_ line: String) { write(TerminalText.lines(line) + "\n", to: STDOUT_FILENO) }
    /// Writes a prompt without a line feed.
    static func prompt(_ text: String) { write(text, to: STDERR_FILENO) }
    package static func printError(_ line: String) {
        write(TerminalText.lines(line) + "\n", to: STDERR_FILENO)
    }

    package static func show(snakeCaseJSON value: some Encodable) throws {
        show(String(decoding: try JSONStyle.snakeCase.indented.encode(value), as: UTF8.self))
    }

    /// Writes whole lines, which the caller has escaped.
    /// - Returns: false if the reader has gone away, as with `| head`.
    package static func show(bytes: [UInt8]) -> Bool { write(bytes, to: STDOUT_FILENO) }

    fileprivate static func write(_ text: String, to descriptor: Int32) {
        _ = write(Array(text.utf8), to: descriptor)
    }

    private static func write(_ bytes: [UInt8], to descriptor: Int32) -> Bool {
        bytes.withUnsafeBytes { writeAll($0, to: descriptor) } == 0
    }
}

/// The progress line of a long operation. It is redrawn in place on a terminal, and otherwise printed
/// periodically.
package final class ProgressLine: Sendable {
    private let isTerminal = isatty(STDERR_FILENO) == 1
    private let state = Mutex((shown: "", at: ContinuousClock.Instant?.none))

    package init() {}

    package func show(_ text: String) {
        let (text, now) = (TerminalText.line(text), ContinuousClock.now)
        state.withLock { state in
            let pause: Duration = isTerminal ? .milliseconds(100) : .seconds(5)
            if let last = state.at, now - last < pause { return }
            // An occasional repeat keeps CI systems from ending a job that has no output.
            if !isTerminal, text == state.shown, let last = state.at, now - last < .seconds(300) { return }
            // Skip the first update when writing to a log, so that a quick operation prints no progress.
            if state.at != nil || isTerminal {
                Terminal.write(isTerminal ? "\r\u{1b}[K\(text)" : "\(text)\n", to: STDERR_FILENO)
                state.shown = text
            }
            state.at = now
        }
    }

    /// Clears the progress line before the result is printed.
    package func end() {
        state.withLock { state in
            if isTerminal, !state.shown.isEmpty { Terminal.write("\r\u{1b}[K", to: STDERR_FILENO) }
            state.shown = ""
        }
    }

    /// Prints a permanent line above the progress line.
    package func printError(_ line: String) {
        end()
        Terminal.printError(line)
    }
}
