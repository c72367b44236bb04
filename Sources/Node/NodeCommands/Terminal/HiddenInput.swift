import Glibc
import Support

/// Reads a line from the terminal without echoing it.
enum HiddenInput {
    /// The maximum line length in bytes, far more than a user would type.
    private static let limit = 1024

    /// - Throws: `CommandFailure` if the user cancels (Ctrl-C, Ctrl-D) or the terminal cannot be configured.
    static func ask(_ prompt: String) throws(CommandFailure) -> String {
        var before = termios()
        guard tcgetattr(STDIN_FILENO, &before) == 0 else {
            throw CommandFailure(
                .noInput, "cannot read the terminal settings: \(String(cString: strerror(errno)))")
        }
        var hidden = before
        // Disable echo, line buffering and signals, so that the terminal is restored below whichever key is
        // pressed.
        hidden.c_lflag &= ~tcflag_t(ECHO | ICANON | ISIG)
        guard tcsetattr(STDIN_FILENO, TCSAFLUSH, &hidden) == 0 else {
            throw CommandFailure(.noInput, "cannot disable terminal echo; no password was read")
        }
        defer { tcsetattr(STDIN_FILENO, TCSAFLUSH, &before) }
        Terminal.prompt(prompt)
        defer { Terminal.printError("") }
        return try line()
    }

    private static func line() throws(CommandFailure) -> String {
        var bytes: [UInt8] = []
        while true {
            var byte: UInt8 = 0
            let count = read(STDIN_FILENO, &byte, 1)
            if count < 0, errno == EINTR { continue }
            guard count == 1, byte != 0x03, byte != 0x04 else {
                throw CommandFailure(.noInput, "canceled")
            }
            switch byte {
            case UInt8(ascii: "\n"), UInt8(ascii: "\r"): return String(decoding: bytes, as: UTF8.self)
            case 0x08, 0x7f: bytes.removeLastCharacter()
            case 0x15: bytes = []
            default:
                guard bytes.count < limit else {
                    throw CommandFailure(.badData, "the input is longer than \(limit) bytes")
                }
                bytes.append(byte)
            }
        }
    }
}

extension [UInt8] {
    /// Removes the last UTF-8 character: its continuation bytes and its leading byte.
    fileprivate mutating func removeLastCharacter() {
        while let last = popLast(), last & 0xC0 == 0x80 {}
    }
}
