import ChunkStore
import FoundationEssentials
import GoModule
import OCI
import PeerExchange
import PullThrough
import Selectors
import StatusReport
import Support
import ZoneCopies

/// Images and modules that a caller needs offline.
package struct OfflineQuestion: Sendable, Codable {
    package struct Item: Sendable, Codable, Hashable {
        package enum Kind: String, Sendable, Codable {
            case image, module
            case goMod = "go_mod"
        }

        package var kind: Kind
        /// An image as a client names it, or `path@version`.
        package var name: String
        /// The platforms that an image is needed for. Without any, those that were pulled.
        package var platforms: [String]?
        /// Whether the answer to a go.mod should include the file.
        package var content: Bool?

        package init(_ kind: Kind, _ name: String, platforms: [String]? = nil, content: Bool? = nil) {
            self.kind = kind
            self.name = name
            self.platforms = platforms
            self.content = content
        }
    }

    /// The most items of one question.
    package static let limit = 256

    package var items: [Item]

    package init(items: [Item]) { self.items = items }
}

package struct OfflineAnswer: Sendable, Codable {
    /// In the order of the question.
    package var contents: [OfflineItem] = []
    /// The requested go.mod files by `path@version`, as far as the site has them.
    package var files: [String: String] = [:]
}

/// Tells what the site can serve without its upstreams. It stores nothing, and asks no upstream.
package struct SiteContents: Sendable {
    package enum Source: Sendable {
        case survey(SiteSurvey)
        /// For a client node, whose own store is no part of its site.
        case siteNode(SiteNodeContents)
    }

    private static let timeout = Duration.seconds(60)

    private let source: Source
    private let coordinator: FetchCoordinator
    private let names: PinPattern

    package init(_ source: Source, coordinator: FetchCoordinator, names: PinPattern) {
        self.source = source
        self.coordinator = coordinator
        self.names = names
    }

    private func result(of survey: SiteSurvey) async throws -> SiteSurvey.Result {
        guard let result = await survey.result(within: Self.timeout) else {
            throw CommandFailure(.unavailable, "the node could not count the site's content; see its log")
        }
        return result
    }

    func list(_ query: ContentQuery, for viewer: StatusViewer) async throws -> OfflineListing {
        guard !query.onlyPinned, !query.includesParts, query.order != .size else {
            throw CommandFailure(
                .usage, "pins, parts and sizes belong to one node; list them without --site, or omit them")
        }
        var query = query
        query.names = query.names.map(names.withoutHost)
        let listing =
            switch source {
            case .survey(let survey): try await result(of: survey).listing
            case .siteNode(let site): try await site.listing()
            }
        return await listing.selection(query, for: viewer)
    }

    /// Returns nil for a whole repository or module.
    func item(of target: ContentTarget, for viewer: StatusViewer) async -> OfflineItem? {
        guard let unit = ContentUnit(target) else { return nil }
        let unknown = OfflineItem(
            unit.isImage ? .image : .module, unit.name, .unknown, reason: "the site has not responded")
        guard case .survey(let survey) = source else {
            let question = OfflineQuestion(items: [.init(unit.isImage ? .image : .module, unit.name)])
            return (try? await answer(question, for: viewer))?.contents.first ?? unknown
        }
        guard let result = try? await result(of: survey) else { return unknown }
        return await item(unit, platforms: [], in: result, for: viewer)
    }

    /// Content that the caller may not see looks like content that the site does not have.
    private func item(
        _ unit: ContentUnit, platforms: [Platform], in result: SiteSurvey.Result, for viewer: StatusViewer
    ) async -> OfflineItem {
        let item = result.rule.verdict(on: unit, for: platforms, at: result.time).item
        var absent = result.rule.absent(unit, for: platforms)
        let isAbsent = item == absent
        absent.isPrivate = true
        if await viewer.sees(isAbsent ? absent : item) { return item }
        absent.isPrivate = false
        absent.reason = absent.reason.map { $0 + ", or not visible to you" }
        return absent
    }

    func answer(_ question: OfflineQuestion, for viewer: StatusViewer) async throws -> OfflineAnswer {
        switch source {
        case .survey(let survey): return try await answer(question, from: result(of: survey), for: viewer)
        case .siteNode(let site):
            var answer = try await site.answer(question)
            for (index, (asked, item)) in zip(question.items, answer.contents).enumerated() {
                guard await !viewer.sees(item) else { continue }
                answer.contents[index] = OfflineItem(
                    item.kind, item.name, .unknown, reason: "not visible to you")
                answer.files[asked.name] = nil
            }
            return answer
        }
    }

    private func answer(_ question: OfflineQuestion, from result: SiteSurvey.Result, for viewer: StatusViewer)
        async throws -> OfflineAnswer
    {
        var answer = OfflineAnswer()
        for asked in question.items {
            guard asked.kind == .image else {
                let module = try Self.module(asked.name)
                let unit: ContentUnit = asked.kind == .module ? .module("\(module)") : .goMod("\(module)")
                let item = await item(unit, platforms: [], in: result, for: viewer)
                answer.contents.append(item)
                if asked.content == true, item.state.isPullable {
                    answer.files[asked.name] = await goMod(of: module)
                }
                continue
            }
            let platforms = try (asked.platforms ?? []).map { text in
                guard let platform = Platform(parsing: text) else {
                    throw CommandFailure(
                        .usage, "invalid platform \(QuotedText(text)); expected one such as linux/amd64")
                }
                return platform
            }
            let image = try names.reference(asked.name)
            guard let unit = ContentUnit(.manifest(image.repository, image.manifest)) else { continue }
            answer.contents.append(await item(unit, platforms: platforms, in: result, for: viewer))
        }
        return answer
    }

    private static func module(_ name: String) throws -> ModuleIdentity {
        guard let file = (try? ReferenceName("go/\(name).mod")).flatMap({ ModuleFile($0) }) else {
            throw CommandFailure(.usage, "invalid module \(QuotedText(name)); expected module@version")
        }
        return file.module
    }

    private func goMod(of module: ModuleIdentity) async -> String? {
        guard let file = try? ModuleFile(module, .mod) else { return nil }
        let limit = Int(file.limit)
        var bytes = try? await coordinator.store.look { view in
            try view.digest(of: file.name.text).flatMap { try view.document($0, limit: limit) }
        }
        if bytes == nil {
            bytes = await coordinator.peers?.whole(ContentRequest(.reference(file.name)), limit: limit)?.bytes
        }
        return bytes.map { String(decoding: $0, as: UTF8.self) }
    }
}

extension ContentUnit {
    fileprivate init?(_ target: ContentTarget) {
        switch target {
        case .manifest(let repository, .tag(let tag)): self = .tag(repository: "\(repository)", tag.text)
        case .manifest(let repository, .digest(let digest)):
            self = .digest(repository: "\(repository)", digest)
        case .version(let module): self = .module("\(module)")
        case .repository, .module: return nil
        }
    }
}
