import Glibc
import Support

/// The file that stores the undelivered events of one endpoint (Sources/Hosted/webhook-queue-format.md). Everything
/// here blocks.
///
/// Each line either adds an event, `+ <id> <checksum> <body>`, or removes one, `- <id>`.
struct QueueFile: Sendable {
    struct Failure: Error, CustomStringConvertible {
        let path: String
        let code: Int32

        var description: String { "\(path): \(String(cString: strerror(code)))" }
    }

    private static let newline = UInt8(ascii: "\n")

    let directory: String
    let name: String

    var path: String { "\(directory)/\(name).queue" }

    /// - Returns: the queued events, and the number of corrupt lines. A last line that a crash cut short is not
    ///   counted, because its change was never acknowledged.
    func read() throws(Failure) -> (messages: [WebhookMessage], corrupt: Int) {
        var (added, removed, corrupt) = ([WebhookMessage](), Set<String>(), 0)
        for line in try contents().split(separator: Self.newline, omittingEmptySubsequences: false).dropLast()
        {
            let fields = line.split(separator: UInt8(ascii: " "), maxSplits: 3)
            let id = String(decoding: fields.dropFirst().first ?? [], as: UTF8.self)
            if fields.count == 2, line.first == UInt8(ascii: "-") {
                removed.insert(id)
                continue
            }
            let message = WebhookMessage(id: id, body: Array(fields.last ?? []))
            if Self.line(adding: message).dropLast() == line { added.append(message) } else { corrupt += 1 }
        }
        return (added.filter { !removed.contains($0.id) }, corrupt)
    }

    /// Appends changes. Only additions are synced: a lost removal merely repeats a delivery.
    /// - Throws: `Failure`, after which the file must be replaced before anything is appended.
    func append(adding: [WebhookMessage], removing: [WebhookMessage]) throws(Failure) {
        let file = OpenFile(owning: try check(open(path, O_WRONLY | O_APPEND | O_CLOEXEC)))
        defer { withExtendedLifetime(file) {} }
        let bytes = adding.flatMap(Self.line(adding:)) + removing.flatMap { Array("- \($0.id)\n".utf8) }
        let code = bytes.withUnsafeBytes { writeAll($0, to: file.descriptor) }
        guard code == 0 else { throw Failure(path: path, code: code) }
        if !adding.isEmpty { try check(fdatasync(file.descriptor)) }
    }

    func replace(with messages: some Sequence<WebhookMessage>) throws(Failure) {
        if mkdir(directory, 0o700) == 0 {
            let parent = try check(open(directory + "/..", O_RDONLY | O_DIRECTORY | O_CLOEXEC))
            // Not every file system can sync a directory.
            _ = fsync(parent)
            close(parent)
        } else if errno != EEXIST {
            throw Failure(path: directory, code: errno)
        }
        do { try AtomicFile.write(messages.flatMap(Self.line(adding:)), to: path) } catch {
            throw Failure(path: path, code: error.code)
        }
    }

    private static func line(adding message: WebhookMessage) -> [UInt8] {
        let checksum = Hex.encode(SHA256.hash(Array(message.id.utf8) + message.body).prefix(4))
        return Array("+ \(message.id) \(checksum) ".utf8) + message.body + [newline]
    }

    private func contents() throws(Failure) -> [UInt8] {
        do { return try TextFile(path, limit: .max).bytes } catch {
            guard case .unreadable(_, let code) = error else { throw Failure(path: path, code: EINVAL) }
            guard code == ENOENT else { throw Failure(path: path, code: code) }
            return []
        }
    }

    @discardableResult
    private func check<Result: SignedInteger>(_ result: Result) throws(Failure) -> Result {
        let code = errno
        guard result >= 0 else { throw Failure(path: path, code: code) }
        return result
    }
}
