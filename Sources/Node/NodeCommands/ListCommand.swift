import ArgumentParser
import ContentAdmin
import FoundationEssentials
import HTTPFront
import NIOCore
import NodeConfig
import NodeRuntime
import StatusReport
import StatusUI
import Support

struct ListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ls",
        abstract: "List cached images and module versions.",
        discussion: """
            Each name filters the list by substring, or by pattern if it contains *. Images share layers, \
            so their sizes may add up to more than the size of the store. Entries are marked `private`, \
            `pinned`, or `incomplete` if they cannot be served in full without the upstream. Signatures, \
            attestations and SBOMs are counted as `attachments` of their image.

            With --site, lists the images and modules of all nodes of the site, and whether they can be pulled \
            offline: `safe` (also after losing any one node), `available`, `incomplete`, `unavailable` or \
            `unknown`, with the reason and the command that fetches what is missing.

            EXAMPLES
              edgenode ls
              edgenode ls --site
              edgenode ls nginx golang.org/x
              edgenode ls --images --sort size --limit 20
              edgenode ls --unused 30d 'registry.corp.example/ci/*'
            """)

    @Argument(help: ArgumentHelp("Name substrings, or patterns with *.", valueName: "name"))
    var names: [String] = []
    @Flag(help: "List the whole site's content, and whether it can be pulled offline.") var site = false
    @Flag(help: "List only images.") var images = false
    @Flag(help: "List only modules.") var modules = false
    @Flag(help: "Include module versions for which only go.mod is cached, and signature tags.")
    var all = false
    @Flag(help: "List only pinned content.") var pinned = false
    @Option(
        help: ArgumentHelp("List only content unused for this long, such as 12h or 30d.", valueName: "time"))
    var unused: String?
    @Option(help: "Sort by name, size (largest first) or used (most recent first).")
    var sort = ContentQuery.Order.name.rawValue
    @Option(help: ArgumentHelp("The maximum number of entries to list.", valueName: "count")) package
        var limit: Int?
    @Flag(help: "Print one JSON object.") var json = false
    @OptionGroup var location: NodeAddressOptions

    func run() async throws {
        var query = ContentQuery()
        (query.names, query.includesParts, query.onlyPinned) = (names, all, pinned)
        guard let order = ContentQuery.Order(rawValue: sort) else {
            throw CommandFailure(.usage, "--sort must be name, size or used, not \"\(sort)\"")
        }
        (query.order, query.limit) = (order, limit)
        if images != modules { query.kind = images ? .image : .module }
        if let limit, limit < 0 { throw CommandFailure(.usage, "--limit must not be negative: \(limit)") }
        if let unused {
            query.unusedFor = Int(try DurationText.parse(unused, option: "--unused") / .seconds(1))
        }
        if site { return try show(try await location.client().call(ContentRoutes.listSite, query)) }
        try await location.withContents { [query] contents in
            let list = try await contents.list(query, json ? .json : .lines)
            if json { try await Self.pass(list) } else { try await Self.show(list) }
        }
    }

    private func show(_ listing: OfflineListing) throws {
        if json { return try Terminal.show(json: listing) }
        let table = Table.offline(listing.contents, now: Int64(Date().timeIntervalSince1970), in: .text)
        guard Terminal.show(bytes: Array(table.lines.map { $0 + "\n" }.joined().utf8)) else { return }
        var parts = [
            listing.contents.isEmpty ? "no matching images or modules" : listing.contents.stateSummary
        ]
        if !listing.unknown.isEmpty { parts.append("unknown for \(listing.unknown.words)") }
        if !listing.down.isEmpty { parts.append("not listed: \(abridged(listing.down, to: 3)) (down)") }
        Terminal.printError(TerminalText.line(parts.joined(separator: "; ")))
    }

    private static func pass(_ list: any BodyProducer) async throws {
        while let part = try await list.next() {
            guard case .bytes(let buffer) = part else { continue }
            guard Terminal.show(bytes: Array(buffer.readableBytesView)) else { return list.cancelled() }
        }
    }

    /// Prints the listing in batches, so that memory use is independent of its length.
    private static func show(_ list: any BodyProducer) async throws {
        var table = ContentTable(now: Date())
        var rest: [UInt8] = []
        var isWhole = false
        while let part = try await list.next() {
            guard case .bytes(let buffer) = part else { continue }
            rest += buffer.readableBytesView
            guard let end = rest.lastIndex(of: UInt8(ascii: "\n")) else { continue }
            let text = String(decoding: rest[..<end], as: UTF8.self)
            rest.removeSubrange(...end)
            var items: [ContentItem] = []
            for line in text.split(separator: "\n") {
                if line == "end" {
                    isWhole = true
                } else if let item = ContentItem(line: line) {
                    items.append(item)
                }
            }
            guard Terminal.show(bytes: table.lines(items)) else { return list.cancelled() }
        }
        guard isWhole else {
            throw CommandFailure(.unavailable, "the node stopped before the list was complete; see its log")
        }
        Terminal.printError(table.summary)
    }
}
