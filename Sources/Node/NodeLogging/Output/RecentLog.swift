import Glibc
import Support
import Synchronization

/// The most recent lines of the log, for `edgenode site logs`. The service may not read the journal.
///
/// The lines are kept in memory, and appended to a file so that they survive a crash. Nothing is written unless a line
/// is logged, and nothing is synchronized to the disk.
package final class RecentLog: Sendable {
    private struct State {
        /// Whole lines, each with its line feed.
        var lines: [UInt8] = []
        /// The lines from before a restart, until `persist` takes them in place of those in the file.
        var restored: [UInt8]?
        var writer: LineWriter?
        /// When each message was last written to the file, by its hash.
        var written: [Int: ContinuousClock.Instant] = [:]
    }

    /// The size of the file and of its predecessor. Memory holds up to both together.
    static let fileLimit = 192 << 10
    static let lineLimit = 2048
    /// A message that repeats, as during an outage, is written to the file only this often.
    private static let repeatInterval = Duration.seconds(3600)
    private static let lineFeed = UInt8(ascii: "\n")

    private let state = Mutex(State())

    package init() {}

    /// The lines, oldest first and without their line feeds.
    package var lines: [String] {
        state.withLock { ($0.restored ?? []) + $0.lines }.split(separator: Self.lineFeed).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    /// - Parameters:
    ///   - line: in the format `human`, with its line feed.
    ///   - persists: false keeps the line out of the file.
    func append(_ line: [UInt8], persists: Bool, now: ContinuousClock.Instant = .now) {
        var line = line
        if line.count > Self.lineLimit {
            // A secret that is cut in two could no longer be recognized.
            let end = line.prefix(Self.lineLimit - 5).lastIndex(of: UInt8(ascii: " ")) ?? 0
            line = line[..<end] + Array(" ...\n".utf8)
        }
        let hash = line.dropFirst(Timestamp.length).hashValue
        let writer: LineWriter? = state.withLock { state in
            state.lines += line
            Self.trim(&state.lines)
            guard persists, state.written[hash].map({ now - $0 >= Self.repeatInterval }) ?? true else {
                return nil
            }
            if state.written.count >= 256 { state.written = [:] }
            state.written[hash] = now
            return state.writer
        }
        writer?.append(line)
    }

    /// Takes the lines that the node had before it restarted itself, which the file lacks if the disk is full.
    package func restore(_ lines: [String]) {
        state.withLock { $0.restored = lines.flatMap { Array($0.utf8) + [Self.lineFeed] } }
    }

    /// Loads the lines of earlier runs, and writes to the file from now on. Later calls do nothing. Blocks.
    package func persist(to path: String) {
        guard state.withLock({ $0.writer == nil }), let sink = try? FileSink(path: path) else { return }
        var earlier: [UInt8] = []
        for name in [path + ".1", path] {
            // A power loss can leave zeros, and a line without its end.
            earlier += ((try? TextFile(name, limit: 2 * Self.fileLimit).bytes) ?? []).lazy.filter { $0 != 0 }
            if earlier.last ?? Self.lineFeed != Self.lineFeed {
                earlier.append(Self.lineFeed)
                if name == path { sink.write([Self.lineFeed], lost: 0) }
            }
        }
        let writer = LineWriter(name: "recent-log", limit: 512, sink: sink)
        state.withLock { [earlier] state in
            if !state.lines.isEmpty { writer.append(state.lines) }
            state.lines = (state.restored.take() ?? earlier) + state.lines
            Self.trim(&state.lines)
            state.writer = writer
        }
    }

    /// Blocks until the lines are in the file, but not for long, because the disk may hang.
    func flush() { state.withLock { $0.writer }?.flush(within: .seconds(1)) }

    /// Drops the oldest quarter at once, so that most lines cost no copy.
    private static func trim(_ lines: inout [UInt8]) {
        guard lines.count > 2 * fileLimit, let end = lines.suffix(fileLimit * 3 / 2).firstIndex(of: lineFeed)
        else { return }
        lines.removeSubrange(...end)
    }
}

/// Drops lines silently if the disk is full or failing, which other components report.
private final class FileSink: LineSink {
    /// The last free space is left to the node's state.
    private static let minimumFree = 1 << 20

    private let path: String
    private let file: Mutex<RotatingFile>

    init(path: String) throws {
        self.path = path
        file = Mutex(
            try RotatingFile(path: path, maximum: Int64(RecentLog.fileLimit), keep: 1, mayWait: true))
    }

    func write(_ lines: [UInt8], lost: Int) {
        var space = statvfs()
        if statvfs(path, &space) == 0,
            Double(space.f_bavail) * Double(space.f_frsize) < Double(Self.minimumFree)
        {
            return
        }
        file.withLock { try? $0.append(lines) }
    }
}
