import GoModule
import OCI
import Prefetch
import Selectors
import Support
import Workloads

/// The content to warm, built from command-line arguments or from the configuration.
package struct WarmRequest {
    package var modules = WarmList()
    /// The go.mod and go.work files, which may require a toolchain.
    private var programs: [GoModFile] = []
    package var images: ImageList
    /// The pin patterns of the named images.
    package private(set) var pins: [ImageReference: String] = [:]
    /// The images and tag selectors as they were written.
    package private(set) var imageNames: [SelectorFile.Line] = []
    /// The places in the sources that may name an image and were skipped, or that clients read differently.
    package private(set) var warnings: [String] = []

    private let isStrict: Bool

    /// - Parameters:
    ///   - platforms: empty for all platforms.
    ///   - isStrict: whether to refuse a name that clients read differently. Configured sources only warn, so that
    ///     an upgrade keeps their pins.
    package init(platforms: [Platform] = [], isStrict: Bool = true) {
        (images, self.isStrict) = (ImageList(platforms), isStrict)
    }

    /// Adds a module, an image, or a file that lists them.
    package mutating func add(_ subject: String, _ parser: PinPattern) throws(CommandFailure) {
        switch try SelectorFile(subject, warnings: &warnings) {
        case nil: try add(SelectorFile.Line(name: subject, location: nil), parser)
        case .sums(let sums): modules.add(sums)
        case .module(let file):
            modules.add(file, sums: try SelectorFile.sums(beside: subject))
            programs.append(file)
        case .workspace(let file, let modules):
            self.modules.add(modules, of: file, sums: try SelectorFile.sums(beside: subject))
            programs += [file] + modules
        case .list(let lines):
            var failures: [CommandFailure] = []
            let countBefore = imageNames.count
            for line in lines where failures.count < 20 {
                do throws(CommandFailure) { try add(line, parser) } catch {
                    if line.isInferred {
                        warnings.append("\(line.location ?? subject): skipped: \(error.message)")
                    } else {
                        failures.append(line.failure(error))
                    }
                }
            }
            if !lines.isEmpty, lines.allSatisfy(\.isInferred), imageNames.count == countBefore {
                throw CommandFailure(
                    .badData, (warnings + ["\(subject) names no usable image"]).joined(separator: "\n"))
            }
            if let first = failures.first {
                throw CommandFailure(first.status, failures.map(\.message).joined(separator: "\n"))
            }
        }
    }

    /// Adds the toolchains that the programs require.
    package mutating func addToolchains(for platform: Platform) {
        for program in programs {
            modules.addToolchain(of: program, os: platform.os, architecture: platform.architecture)
        }
    }

    /// Adds the images that the tag selectors stand for now.
    package mutating func selectTags(
        from content: any ContentService, _ parser: PinPattern, note: (String) -> Void
    ) async throws {
        for line in imageNames where try TagSelector(line.name) != nil {
            for image in try await content.images(selectedBy: line, parser, note: note) {
                try add(image: image, parser)
            }
        }
    }

    private mutating func add(_ line: SelectorFile.Line, _ parser: PinPattern) throws(CommandFailure) {
        if let warning = try parser.checkClientName(of: line, isStrict: isStrict) { warnings.append(warning) }
        switch parser.subject(line.name) {
        case .module(let text): try modules.add(parsing: text)
        case .image(let text):
            if let selector = try TagSelector(text) {
                _ = try parser.reference(selector.repository)
            } else {
                try add(image: text, parser)
            }
            imageNames.append(SelectorFile.Line(name: text, location: line.location))
        }
    }

    private mutating func add(image text: String, _ parser: PinPattern) throws(CommandFailure) {
        let pattern = try parser.parse("oci:\(text)")
        // Request the name as written, because the node applies its own aliases and rewrites.
        let image = try parser.written(text)
        images.add(image)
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
