import Glibc
import Synchronization

/// The complete contents of a user-provided file, which may be a regular file, a pipe or standard input.
public struct TextFile: Sendable {
    /// The name to show in messages.
    public let name: String
    public let bytes: [UInt8]
    /// The file type and permissions (`st_mode`).
    public let mode: UInt32

    /// The cached contents of pipes. A pipe can be read only once, but some files are loaded several times.
    private static let given = Mutex<[String: [UInt8]]>([:])

    /// Reads the whole file. Blocks.
    ///
    /// - Parameters:
    ///   - path: The path. `-` and `/dev/stdin` mean standard input.
    ///   - limit: The maximum size in bytes.
    ///   - timeout: How long to wait for a writer to open a named pipe.
    public init(
        _ path: String, limit: Int = 64 << 20, timeout: Duration = .seconds(10)
    ) throws(TextFileError) {
        let source = try TextSource(path)
        (name, mode) = (source.name, source.mode)
        if let earlier = Self.given.withLock({ $0[source.name] }) {
            bytes = earlier
            return
        }
        let bytes = try source.read(limit: limit, timeout: timeout) { _ in false }
        self.bytes = bytes
        if !source.isRepeatable { Self.given.withLock { $0[source.name] = bytes } }
    }

    /// The contents, decoded by `TextDecoding`.
    public var text: String {
        get throws(TextFileError) { try Self.text(of: bytes, name) }
    }

    /// Returns the first non-blank line without its line ending, an empty string if all lines are blank, or
    /// nil if the file is empty. It does not wait for the rest, because the input may be interactive.
    public static func firstLine(of path: String) throws(TextFileError) -> String? {
        let source = try TextSource(path)
        let bytes = try source.read(limit: 1 << 20, timeout: .seconds(10)) { bytes in
            guard let text = try? TextDecoding.decode(bytes), let end = text.lastIndex(of: "\n") else {
                return false
            }
            return TextDecoding.firstLine(of: text[..<end]) != nil
        }
        return TextDecoding.firstLine(of: try text(of: bytes, source.name)) ?? (bytes.isEmpty ? nil : "")
    }

    private static func text(of bytes: [UInt8], _ name: String) throws(TextFileError) -> String {
        do throws(TextDecodingError) { return try TextDecoding.decode(bytes) } catch {
            throw .noText(name, error)
        }
    }
}

/// An error in reading a user-provided file.
public enum TextFileError: Error, Equatable, CustomStringConvertible {
    /// `code` is the value of `errno`.
    case unreadable(String, code: Int32)
    case tooLarge(String, limit: Int)
    case nobodyWrites(String)
    case noText(String, TextDecodingError)

    /// The message without the file name and line number.
    public var reason: String {
        switch self {
        case .unreadable(_, let code): "cannot be read: \(String(cString: strerror(code)))"
        case .tooLarge(_, let limit): "is larger than \(limit >> 20) MiB; is it the right file?"
        case .nobodyWrites: "is a pipe with no writer"
        case .noText(_, let error): error.reason
        }
    }

    /// The number of the line that cannot be decoded, starting at 1.
    public var line: Int? { if case .noText(_, let error) = self { error.line } else { nil } }

    public var description: String {
        switch self {
        case .unreadable(let name, _), .tooLarge(let name, _), .nobodyWrites(let name): "\(name): \(reason)"
        case .noText(let name, let error): "\(name):\(error.line): \(reason)"
        }
    }
}

/// An open file that is being read.
private final class TextSource {
    let name: String
    let mode: UInt32
    /// Whether reading the file again returns the same bytes.
    let isRepeatable: Bool
    private let descriptor: Int32

    init(_ path: String) throws(TextFileError) {
        let isStandardInput = ["-", "/dev/stdin", "/dev/fd/0", "/proc/self/fd/0"].contains(path)
        name = isStandardInput ? "standard input" : path
        // Open without blocking, because a named pipe may never get a writer.
        descriptor =
            isStandardInput ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY)
        var status = stat()
        guard descriptor >= 0, fstat(descriptor, &status) == 0 else {
            throw .unreadable(name, code: errno)
        }
        mode = status.st_mode
        isRepeatable = !isStandardInput && status.st_mode & S_IFMT == S_IFREG
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Reads until the end of the file or until `isEnough` returns true.
    func read(
        limit: Int, timeout: Duration, until isEnough: ([UInt8]) -> Bool
    ) throws(TextFileError) -> [UInt8] {
        var bytes: [UInt8] = []
        var part = [UInt8](repeating: 0, count: 64 << 10)
        let deadline = ContinuousClock.now + timeout
        var hadWriter = mode & S_IFMT != S_IFIFO
        while !isEnough(bytes) {
            switch Glibc.read(descriptor, &part, part.count) {
            case let count where count > 0:
                bytes += part[..<count]
                guard bytes.count <= limit else { throw .tooLarge(name, limit: limit) }
            case 0:
                guard bytes.isEmpty, !hadWriter else { return bytes }
                let rest = deadline - .now
                guard rest > .zero else { throw .nobodyWrites(name) }
                hadWriter = isReady(within: rest)
            case _ where errno == EAGAIN: _ = isReady(within: nil)
            case _ where errno == EINTR: continue
            default: throw .unreadable(name, code: errno)
            }
        }
        return bytes
    }

    /// Waits for data or the end of the file.
    private func isReady(within span: Duration?) -> Bool {
        var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        return poll(&wanted, 1, span.map { Int32($0 / .milliseconds(1)) + 1 } ?? -1) > 0
    }
}
