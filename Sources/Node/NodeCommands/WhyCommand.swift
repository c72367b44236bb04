import ArgumentParser
import ContentAdmin
import FoundationEssentials
import Holds
import NodeConfig
import NodeLogging
import StatusReport
import StatusUI
import Support

struct WhyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "why",
        abstract: "Show the cache state, origin and access of an image or module.",
        discussion: """
            If the node is running, also shows whether the site can serve it offline, who has access, which \
            sources sent each layer or zip and why, and why recent requests failed. For content that is not \
            cached, shows the order in which the node would ask its sources.

            EXAMPLES
              edgenode why nginx:1.27
              edgenode why golang.org/x/net@v0.34.0 --json
            """)

    @Argument(help: ArgumentHelp("An image, a module, or module@version.", valueName: "name"))
    var name: String
    @Flag(help: "Print one JSON object.") var json = false
    @OptionGroup var location: NodeAddressOptions

    func run() async throws {
        let account = try await location.withContents {
            try await $0.account(of: name)
        }
        if json { return try Terminal.show(json: account) }
        for line in ExplanationText.lines(account, now: Date()) { Terminal.show(line) }
    }
}

/// Formats a content explanation as human-readable lines.
enum ExplanationText {
    static func lines(_ account: ContentExplanation, now: Date) -> [String] {
        var rows: [(String, String)] = [("cached", cached(account))]
        func add(_ head: String, _ text: String?) { if let text { rows.append((head, text)) } }
        func list(_ head: String, _ texts: [String]) {
            for (index, text) in texts.enumerated() { rows.append((index == 0 ? head : "", text)) }
        }
        if !account.platforms.isEmpty { add("platforms", account.platforms.joined(separator: ", ")) }
        if !account.partialPlatforms.isEmpty {
            add("incomplete", account.partialPlatforms.joined(separator: ", "))
        }
        add(
            "offline",
            account.offline.map { $0.state.rawValue + ($0.reason == nil ? "" : ": \($0.explanation)") })
        add("deleted", account.deleted.map { time($0, now) })
        add("digest", account.digest)
        add("from", account.origin)
        add("fetched", account.fetched.map { time($0, now) })
        if account.checked != account.fetched { add("confirmed", account.checked.map { time($0, now) }) }
        add("last used", account.lastUsed.map { time($0, now) })
        add("verified by", account.proof)
        let holders = Holder.all(of: account.holds ?? [])
        for holder in holders {
            add("pinned by", "\(holder.name): \(holder.pins.joined(separator: ", "))")
            add("to release", holder.remedy)
        }
        if holders.isEmpty, !account.pins.isEmpty { add("pinned by", account.pins.joined(separator: ", ")) }
        if account.cached.count > 1 || account.heldCount > 0 {
            list("", Array(account.cached.prefix(20)))
            if account.heldCount > 20 { add("", "... edgenode ls \(account.name)") }
        }
        add("visibility", account.private.map { $0 ? "private" : "public" })
        if !account.audience.isEmpty {
            add("granted to", account.audience.joined(separator: ", "))
        } else if account.private == true {
            add("granted to", "no one; add an [[access.rule]] to grant access")
        }
        add("refused", account.denial)
        list("upstreams", account.sources.map { "\($0.name): \(state(of: $0))" })
        let own = account.complete && account.digest != nil ? account.node : nil
        let nodes = account.holders + (own.map { [$0] } ?? [])
        add("cached on", nodes.isEmpty ? nil : nodes.joined(separator: ", "))
        add("partly on", account.partialHolders?.joined(separator: ", "))
        for (head, lines) in (account.fetches ?? []).map(SourceText.lines) { list(head, lines) }
        list(
            "not served",
            account.failures.prefix(5).map { failure in
                "\(time(failure.at, now)): \(failure.status) \(failure.reason)"
                    + (failure.name == account.name ? "" : " (\(failure.name))")
            })
        return [account.name] + TextTable.lines(rows.map { [$0.0, $0.1] }).map { "  " + $0 }
    }

    /// A node forgets the states when it starts or reloads, so an upstream without one may have sent the content.
    private static func state(of source: ContentExplanation.Source) -> String {
        source.state == "not asked yet" ? "not asked since the last start or reload" : source.state
    }

    private static func cached(_ account: ContentExplanation) -> String {
        let size = account.bytes.map { ", \(ByteSize.rounded($0))" } ?? ""
        if account.heldCount > 0 { return pluralize(account.heldCount, "entry", "entries") }
        if account.complete { return "yes" + size }
        return account.digest == nil ? "no" : "partially" + size
    }

    private static func time(_ time: Date, _ now: Date) -> String {
        let age = Table.roughAge(seconds: Int64(now.timeIntervalSince(time)))
        return "\(age) (\(Timestamp.text(time).prefix(16))Z)"
    }
}
