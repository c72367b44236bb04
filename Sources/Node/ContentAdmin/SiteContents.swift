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
    private static let timeout = Duration.seconds(60)

    /// Nil on a client node.
    private let survey: SiteSurvey?
    private let coordinator: FetchCoordinator
    private let names: PinPattern

    package init(_ survey: SiteSurvey?, coordinator: FetchCoordinator, names: PinPattern) {
        self.survey = survey
        self.coordinator = coordinator
        self.names = names
    }

    private func result() async throws -> SiteSurvey.Result {
        guard let survey else {
            throw CommandFailure(
                .usage,
                "this is a client node, which does not know the site's content; ask a site node with --url")
        }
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
        return try await result().listing.selection(query, for: viewer)
    }

    /// Returns nil for a whole repository or module, and on a client node.
    func item(of target: ContentTarget, for viewer: StatusViewer) async -> OfflineItem? {
        guard let unit = ContentUnit(target), survey != nil else { return nil }
        guard let result = try? await result() else {
            return OfflineItem(unit.isImage ? .image : .module, unit.name, .unknown, reason: "still counting")
        }
        return await item(unit, platforms: [], in: result, for: viewer)
    }

    /// Content that the caller may not see looks like content that the site does not have.
    private func item(
        _ unit: ContentUnit, platforms: [Platform], in result: SiteSurvey.Result, for viewer: StatusViewer
    ) async -> OfflineItem {
        let item = result.rule.verdict(on: unit, for: platforms, at: result.time).item
        return await viewer.sees(item) ? item : result.rule.absent(unit, for: platforms)
    }

    func answer(_ question: OfflineQuestion, for viewer: StatusViewer) async throws -> OfflineAnswer {
        let result = try await result()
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
