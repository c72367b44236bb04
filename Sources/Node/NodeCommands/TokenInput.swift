import Glibc
import NodeCluster
import NodeTrust
import Support

/// Takes a pasted token from a command's arguments or from standard input.
enum TokenInput {
    private static let commands = [["join"], ["site", "revoke"], ["cluster", "revoke"]]
    private static let optionsWithValues: Set = ["--config", "--site", "--proxy", "--url", "--seed"]
    private static let sizeLimit = 1 << 20

    /// Returns the command line with a split token as one argument.
    static func combiningFragments(in words: [String]) -> [String] {
        guard let command = commands.first(where: { words.starts(with: $0) }) else { return words }
        let arguments = Array(words.dropFirst(command.count))
        return command + PastedToken.combining(arguments: arguments, optionsWithValues: optionsWithValues)
    }

    /// Returns the argument, or for `-`, standard input up to the line that completes a token. The input may be
    /// interactive, so its end is awaited only if it has no valid token. Blocks.
    static func text(of argument: String) throws(CommandFailure) -> String {
        guard argument == "-" else { return argument }
        let isTerminal = isatty(STDIN_FILENO) == 1
        if isTerminal { Terminal.printError("Paste the token, and press Enter until it is read:") }
        var bytes: [UInt8] = []
        var text = ""
        var buffer = [UInt8](repeating: 0, count: 64 << 10)
        while bytes.count < sizeLimit {
            var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
            _ = poll(&input, 1, -1)
            let count = read(STDIN_FILENO, &buffer, buffer.count)
            if count == 0 { break }
            if count < 0 {
                if errno == EINTR || errno == EAGAIN { continue }
                throw CommandFailure(.noInput, "cannot read standard input: \(ErrorMessage.system(errno))")
            }
            bytes += buffer[..<count]
            // A mail may have text in another encoding around the token.
            text = (try? TextDecoding.decode(bytes)) ?? String(decoding: bytes, as: UTF8.self)
            guard text.utf8.last == UInt8(ascii: "\n") else { continue }
            if isComplete(text) || isTerminal && text.hasSuffix("\n\n\n") { break }
        }
        return text
    }

    private static func isComplete(_ text: String) -> Bool {
        (try? SiteToken(parsing: text)) != nil || (try? NodeToken(parsing: text)) != nil
            || (try? ClusterToken(parsing: text)) != nil
    }
}
