import GoModule
import OCI
import Prefetch
import Selectors
import Support
import Workloads

/// The content to warm, built from command-line arguments or from the configuration.
package struct WarmRequest: Sendable {
    package var modules: WarmList
    package var images: ImageList
    /// The pin patterns of the named images.
    package private(set) var pins: [ImageReference: String] = [:]
    /// The images and tag selectors as they were written.
    package private(set) var imageNames: [SelectorFile.Line] = []
    /// Why some sources, or parts of them, could not be read. The request has the content of the others.
    private(set) var failures: [CommandFailure] = []
    private var allWarnings: [SourceWarning] = []
    /// The repositories of the images in arguments and lists, with which a user supplies a missing tag.
    private var listedRepositories: Set<String> = []

    /// An image that one source skips is not left out if another names it.
    package var warnings: [SourceWarning] {
        let named = listedRepositories.union(imageNames.map(\.name))
        // Overlays and values files repeat the warnings of what they share.
        var seen: Set<String> = []
        return allWarnings.filter { seen.insert($0.text).inserted }.map { warning in
            warning.image.map(named.contains) == true ? SourceWarning(.remark, warning.text) : warning
        }
    }

    /// The platforms that compose files name, by each of `imageNames`.
    package var namedPlatforms: [String: [Platform]] {
        Dictionary(grouping: imageNames, by: \.name).mapValues { $0.compactMap(\.platform) }
    }

    /// The inferred images, which count only after `resolveInferredImages`.
    private var inferred: [SelectorFile.Line] = []
    private let isConfigured: Bool

    /// Reads modules, images, and files that list them. Blocks.
    /// - Parameters:
    ///   - platforms: empty for all platforms.
    ///   - isConfigured: whether the sources are those of a node's configuration. Then no tool is run, and what a
    ///     command refuses is a warning where possible, so that an upgrade keeps the pins.
    ///   - omits: see `WarmList.init`.
    package init(
        _ subjects: [String], _ parser: PinPattern, platforms: [Platform] = [], isConfigured: Bool = false,
        omits: @escaping @Sendable (ModulePath) -> Bool = { _ in false }
    ) throws(CommandFailure) {
        self.init(
            readableOf: subjects, parser, platforms: platforms, isConfigured: isConfigured, omits: omits)
        if let failure = failures.first { throw failure }
    }

    /// Like `init(_:_:)`, but continues after a failure.
    init(
        readableOf subjects: [String], _ parser: PinPattern, platforms: [Platform] = [], isConfigured: Bool,
        omits: @escaping @Sendable (ModulePath) -> Bool = { _ in false }
    ) {
        modules = WarmList(omits: omits)
        images = ImageList(platforms)
        self.isConfigured = isConfigured
        var reader = WorkloadReader(isForCommand: !isConfigured)
        for subject in subjects {
            do { try add(source: subject, parser, reader: &reader) } catch { failures.append(error) }
        }
        do { try add(try reader.finish(), parser) } catch { failures.append(error) }
        allWarnings = reader.warnings + allWarnings
    }

    private mutating func add(source subject: String, _ parser: PinPattern, reader: inout WorkloadReader)
        throws(CommandFailure)
    {
        switch try SelectorFile(subject, reader: &reader) {
        case nil: try add(SelectorFile.Line(name: subject, location: nil), parser)
        case .sums(let sums): modules.add(sums)
        case .module(let file): modules.add(file, sums: try SelectorFile.sums(beside: subject))
        case .workspace(let file, let members):
            modules.add(members, of: file, sums: try SelectorFile.sums(beside: subject))
        case .list(let lines):
            let countBefore = imageNames.count + inferred.count
            try add(lines, parser)
            let isOnlyInferred = !lines.isEmpty && lines.allSatisfy(\.isInferred)
            if isOnlyInferred, imageNames.count + inferred.count == countBefore {
                let messages =
                    (reader.warnings + allWarnings).map(\.text) + ["\(subject) names no usable image"]
                throw CommandFailure(.badData, messages.joined(separator: "\n"))
            }
        }
    }

    /// Returns the name without its tag and digest.
    private static func repository(of name: String) -> String {
        let start = name.lastIndex(of: "/") ?? name.startIndex
        return String(name[..<(name[start...].firstIndex(where: ":@".contains) ?? name.endIndex)])
    }

    /// Adds the inferred images that exist, and warns about the others.
    /// - Throws: `CommandFailure.badData` if that leaves nothing.
    package mutating func resolveInferredImages(with content: any ContentService, _ parser: PinPattern)
        async throws
    {
        var obstacles: [String: String?] = [:]
        for line in inferred {
            if obstacles[line.name] == nil {
                obstacles.updateValue(
                    try await obstacle(to: parser.written(line.name), content), forKey: line.name)
            }
            if let reason = obstacles[line.name] ?? nil {
                allWarnings.append(line.skipped(reason))
            } else {
                try add(image: line.name, parser)
                imageNames.append(line)
            }
        }
        guard inferred.isEmpty || !imageNames.isEmpty || !modules.items.isEmpty else {
            throw CommandFailure(
                .badData,
                (warnings.map(\.text) + ["the sources name no usable image"]).joined(separator: "\n"))
        }
        inferred = []
    }

    /// Returns why an inferred image cannot be used, or nil if it can.
    private func obstacle(to image: ImageReference, _ content: any ContentService) async throws -> String? {
        let stored: StoredContent
        do throws(ContentFailure) {
            stored = try await content.ensure(
                .manifest(image.repository, image.manifest), options: FetchOptions(revalidates: !isConfigured)
            )
        } catch {
            if error.kind == .cancelled { throw error }
            // The image may exist, so it stays in the request, and fails or is retried like any other.
            return error.kind == .unavailable || error.kind == .noSpace ? nil : error.description
        }
        // Controllers also name the helpers for their Windows nodes.
        let systems = (try? Manifest(parsing: stored.bytes))?.manifests.compactMap(\.platform?.os) ?? []
        return systems.contains("windows") && !systems.contains("linux") ? "it is only for Windows" : nil
    }

    /// Adds the images that the tag selectors stand for now.
    package mutating func selectTags(
        from content: any ContentService, _ parser: PinPattern, note: (String) -> Void
    ) async throws {
        for line in imageNames where try TagSelector(line.name) != nil {
            for image in try await content.images(selectedBy: line, parser, note: note) {
                try add(image: image, parser, platform: line.platform)
            }
        }
    }

    private mutating func add(_ lines: [SelectorFile.Line], _ parser: PinPattern) throws(CommandFailure) {
        var failures: [CommandFailure] = []
        for line in lines where failures.count < 20 {
            do throws(CommandFailure) { try add(line, parser) } catch {
                if line.isInferred {
                    allWarnings.append(line.skipped(error.message))
                } else {
                    failures.append(line.failure(error))
                }
            }
        }
        if let first = failures.first {
            throw CommandFailure(first.status, failures.map(\.message).joined(separator: "\n"))
        }
    }

    private mutating func add(_ line: SelectorFile.Line, _ parser: PinPattern) throws(CommandFailure) {
        if let warning = try parser.checkClientName(of: line, isStrict: !isConfigured) {
            allWarnings.append(warning)
        }
        switch parser.subject(line.name) {
        case .module(let text): try modules.add(parsing: text)
        case .image(let text) where line.isInferred:
            _ = try parser.parse("oci:\(text)")
            inferred.append(SelectorFile.Line(name: text, location: line.location))
        case .image(let text):
            if !line.isForClients { listedRepositories.insert(Self.repository(of: text)) }
            if let selector = try TagSelector(text) {
                _ = try parser.reference(selector.repository)
            } else {
                try add(image: text, parser, platform: line.platform)
            }
            imageNames.append(SelectorFile.Line(name: text, location: line.location, platform: line.platform))
        }
    }

    private mutating func add(image text: String, _ parser: PinPattern, platform: Platform? = nil)
        throws(CommandFailure)
    {
        let pattern = try parser.parse("oci:\(text)")
        // Request the name as written, because the node applies its own aliases and rewrites.
        let image = try parser.written(text)
        images.add(image, platforms: platform.map { [$0] } ?? [])
        pins[image] = pattern
    }
}

extension ContentService {
    /// Returns the image with this name, or the images that it selects.
    /// - Parameter note: called with a message that lists the selected tags.
    package func images(selectedBy line: SelectorFile.Line, _ parser: PinPattern, note: (String) -> Void)
        async throws -> [String]
    {
        guard let selector = try TagSelector(line.name) else { return [line.name] }
        let repository = try parser.written(selector.repository).repository
        do {
            let images = try await selector.images(of: repository, from: self)
            note(TagSelector.note(line.name, chose: images))
            return images.compactMap(\.tag).map { "\(selector.repository):\($0)" }
        } catch { throw line.failure(CommandFailure(.incomplete, "\(line.name): \(error)")) }
    }
}
