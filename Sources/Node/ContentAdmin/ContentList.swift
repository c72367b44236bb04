import FoundationEssentials
import HTTPFront
import NIOCore
import NodeLogging
import StatusReport
import Support
import Synchronization

/// The output format of a content listing.
package enum ContentListFormat: String, Sendable {
    /// One JSON object with all items, for other programs.
    case json
    /// One line of tab-separated fields per item, for the node's own commands. JSON takes a second for 30,000
    /// items.
    case lines

    package var contentType: String { self == .json ? "application/json" : "text/tab-separated-values" }

    var head: String { self == .json ? "{\"contents\":[\n" : "" }
    /// The trailer that marks the listing as complete.
    var end: String { self == .json ? "]}\n" : "end\n" }
}

/// A response body that streams a content listing while the store is enumerated.
package final class ContentListBody: BodyProducer {
    private struct Progress {
        var items: ContentEnumerator
        var left: Int?
        var isBegun = false
        var hasWritten = false
        var isOver = false
    }

    private let query: ContentQuery
    private let form: ContentListFormat
    private let progress: Mutex<Progress>

    package init(_ items: ContentEnumerator, _ query: ContentQuery, _ form: ContentListFormat) {
        (self.query, self.form) = (query, form)
        progress = Mutex(Progress(items: items, left: query.limit))
    }

    package func next() async throws -> BodyPart? {
        var state = progress.withLock { $0 }
        defer { progress.withLock { $0 = state } }
        guard !state.isOver else { return nil }
        let isFirst = !state.isBegun
        state.isBegun = true
        var items: [ContentItem]
        if query.order == .name {
            let next = state.left == 0 ? nil : try await state.items.next()
            state.isOver = next == nil
            items = next ?? []
        } else {
            items = try await sorted(&state.items)
            state.isOver = true
        }
        if let left = state.left {
            items = Array(items.prefix(left))
            state.left = left - items.count
        }
        var bytes = Array((isFirst ? form.head : "").utf8)
        let separates = form == .json
        for (index, item) in items.enumerated() {
            // A comma before each but the first.
            if separates, state.hasWritten || index > 0 { bytes.append(UInt8(ascii: ",")) }
            bytes += form == .json ? item.json : item.line
        }
        if !items.isEmpty { state.hasWritten = true }
        if state.isOver { bytes += Array(form.end.utf8) }
        return .bytes(ByteBuffer(bytes: bytes))
    }

    package func cancelled() {}

    /// Returns the top items in the requested order, using bounded memory however many items there are.
    private func sorted(_ items: inout ContentEnumerator) async throws -> [ContentItem] {
        let limit = min(query.limit ?? .max, ContentQuery.sortedLimit)
        var best: [ContentItem] = []
        func cut() {
            best.sort { query.order == .size ? $0.bytes > $1.bytes : $0.lastUsed > $1.lastUsed }
            best.removeLast(max(0, best.count - limit))
        }
        while let next = try await items.next() {
            best += next
            if best.count > 2 * ContentQuery.sortedLimit { cut() }
        }
        cut()
        return best
    }
}

extension ContentItem {
    fileprivate var json: [UInt8] {
        var object = JSONLine()
        object.add("kind", kind.rawValue)
        object.add("name", name)
        if let digest { object.add("digest", digest) }
        if kind == .image { object.add("platforms", platforms) }
        object.add("complete", isWhole)
        object.add("bytes", bytes)
        object.add("last_used", Timestamp.text(lastUsed))
        object.add("private", isPrivate)
        object.add("pinned", isPinned)
        if attachments > 0 { object.add("attachments", Int64(attachments)) }
        return object.line()
    }

    fileprivate var line: [UInt8] {
        // Older commands require six fields, and ignore unknown marks.
        let count = attachments > 0 ? "\(attachments)" : ""
        let marks = (isWhole ? "" : "i") + (isPrivate ? "p" : "") + (isPinned ? "k" : "")
        let fields = [
            kind == .image ? "i" : "m", name, TerminalText.line(platforms.joined(separator: ",")), "\(bytes)",
            "\(Int64(lastUsed.timeIntervalSince1970))", marks + count,
        ]
        return Array((fields.joined(separator: "\t") + "\n").utf8)
    }

    /// Parses the output of `line`, without the line feed. Returns nil for any other input.
    package init?(line: Substring) {
        let fields = line.split(separator: "\t", omittingEmptySubsequences: false)
        guard fields.count == 6, let bytes = Int64(fields[3]), let used = Double(fields[4]) else {
            return nil
        }
        self.init(
            kind: fields[0] == "i" ? .image : .module, name: String(fields[1]),
            platforms: fields[2].split(separator: ",").map(String.init), isWhole: !fields[5].contains("i"),
            bytes: bytes, lastUsed: Date(timeIntervalSince1970: used), isPrivate: fields[5].contains("p"),
            isPinned: fields[5].contains("k"), attachments: Int(fields[5].filter(\.isNumber)) ?? 0)
    }
}
