import ChunkStore
import HostedLog
import Support

/// The framing of log entries in a file (Sources/ChunkStore/store-format.md). Each frame has its own checksum, so damage
/// costs only the frames that it touches.
package enum LogFrames {
    /// The outcome of reading a file of frames.
    package struct Summary: Sendable {
        /// The ID of the log, or nil if no frame is intact.
        package var writer: UInt64?
        /// The offset after the last intact frame.
        package var end: Int64 = 0
        /// The number of unreadable bytes before `end`. Unreadable bytes after it are an interrupted write.
        package var damagedBytes: Int64 = 0
        package var entryCount = 0
    }

    /// Collects entries into frames.
    package struct Builder {
        private static let frameSize = 32 << 10
        private let writer: UInt64
        private var payload = WireWriter()
        private var frames: [UInt8] = []

        package init(writer: UInt64) { self.writer = writer }

        /// The size of the completed frames.
        package var byteCount: Int { frames.count }

        package mutating func add(_ entry: LogEntry) {
            entry.write(to: &payload)
            if payload.bytes.count >= Self.frameSize { endFrame() }
        }

        /// Returns the frames of all entries since the last call.
        package mutating func drain() -> [UInt8] {
            endFrame()
            defer { frames = [] }
            return frames
        }

        private mutating func endFrame() {
            guard !payload.bytes.isEmpty else { return }
            var frame = WireWriter(capacity: payload.bytes.count + headerSize)
            frame.write(magic)
            frame.write(version)
            frame.write(writer)
            frame.write(UInt32(payload.bytes.count))
            frame.write(payload.bytes)
            frames += frame.bytes + Digest(of: frame.bytes).bytes.prefix(checksumSize)
            payload = WireWriter()
        }
    }

    private static let magic = Array("ENHL".utf8)
    private static let version: UInt8 = 1
    private static let (headerSize, checksumSize) = (17, 8)
    private static let payloadLimit: UInt32 = 64 << 20

    /// Reads the entries of all intact frames, in order.
    /// - Parameter read: returns the bytes of a range, or fewer at the end of the file.
    /// - Throws: `StoreError.newerFormat`, or the error of `read`.
    package static func read(
        size: Int64, named path: String, read: (Range<Int64>) throws -> [UInt8], _ body: (LogEntry) -> Void
    ) throws -> Summary {
        var (summary, offset) = (Summary(), Int64(0))
        while offset < size {
            // Clients choose some bytes of a payload, but cannot imitate a frame without knowing the log's ID.
            guard let frame = try frame(at: offset, size: size, named: path, read),
                frame.writer == summary.writer ?? frame.writer
            else {
                offset = try nextMagic(after: offset, size: size, read)
                continue
            }
            frame.entries.forEach(body)
            summary.damagedBytes += offset - summary.end
            (summary.writer, summary.end, offset) = (frame.writer, frame.end, frame.end)
            summary.entryCount += frame.entries.count
        }
        return summary
    }

    private static func frame(
        at offset: Int64, size: Int64, named path: String, _ read: (Range<Int64>) throws -> [UInt8]
    ) throws -> (writer: UInt64, entries: [LogEntry], end: Int64)? {
        let head = try read(offset..<offset + Int64(headerSize))
        guard head.count == headerSize, head.starts(with: magic) else { return nil }
        var header = WireReader(head.dropFirst(magic.count))
        let (found, writer, length) = (
            try header.read(UInt8.self), try header.read(UInt64.self), try header.read(UInt32.self)
        )
        let end = offset + Int64(headerSize + checksumSize) + Int64(length)
        guard length <= payloadLimit, end <= size else { return nil }
        let bytes = try read(offset..<end)
        let checked = bytes.dropLast(checksumSize)
        guard Digest(of: checked).bytes.prefix(checksumSize) == bytes.suffix(checksumSize) else { return nil }
        guard found == version else {
            throw StoreError.newerFormat(what: path, found: Int(found), supported: Int(version))
        }
        var (payload, entries) = (WireReader(checked.dropFirst(headerSize)), [LogEntry]())
        while !payload.isAtEnd {
            guard let entry = try? LogEntry(from: &payload) else { return nil }
            entries.append(entry)
        }
        return (writer, entries, end)
    }

    /// Returns the next offset at which a frame may start, or `size`.
    private static func nextMagic(
        after offset: Int64, size: Int64, _ read: (Range<Int64>) throws -> [UInt8]
    ) rethrows -> Int64 {
        var start = offset + 1
        while start < size {
            let window = try read(start..<min(size, start + 4096))
            if window.isEmpty { break }
            if let found = window.firstIndex(of: magic[0]) { return start + Int64(found) }
            start += Int64(window.count)
        }
        return size
    }
}
