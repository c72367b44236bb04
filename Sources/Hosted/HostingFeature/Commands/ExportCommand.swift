import ArgumentParser
import Bundles
import FoundationEssentials
import Glibc
import GoModule
import NodeCommands
import NodeConfig
import NodeRuntime
import Selectors
import Support
import Warming
import Workloads

struct ExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract:
            "Export cached images and modules to a signed bundle.",
        discussion: """
            Specify images as IMAGE[:TAG|@DIGEST] and modules as MODULE@VERSION. Files, directories, \
            tag selectors and - for standard input work as in `edgenode warm`. For a multi-platform \
            image, the bundle contains the cached platforms, or those selected with --platform. For a \
            module, it contains the .info, .mod and .zip files, those of its cached dependencies, and the \
            checksum database records that verify them. If any content is private or not cached, the command lists it and writes \
            nothing. Works with or without a running node.

            \(SelectorHelp.text)

            EXAMPLES
              edgenode export -o site.bundle nginx:1.27 golang.org/x/net@v0.34.0
              edgenode export -o site.bundle --go-sum go.sum --platform linux/arm64 quay.io/team/app:2
              edgenode export -o - alpine:3.20 | ssh site 'cat > /srv/alpine.bundle'
            """)

    @Argument(help: ArgumentHelp("The images and modules to export.", valueName: "name"))
    var subjects: [String] = []
    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("The bundle file to write, or - for standard output.", valueName: "file"),
        completion: .file())
    var output: String
    @Option(help: ArgumentHelp("Export only this image platform. May be repeated.", valueName: "os/arch"))
    var platform: [String] = []
    @Option(
        help: ArgumentHelp("Export every module listed in this go.sum. May be repeated.", valueName: "file"),
        completion: .file())
    var goSum: [String] = []
    @Option(
        help: ArgumentHelp(
            "Omit the content listed in this file, created by `edgenode inventory` on the target node.",
            valueName: "file"),
        completion: .file())
    var inventory: String?
    @Option(help: ArgumentHelp("Export this rollout with its content.", valueName: "name")) package
        var rollout: String?
    @Flag(help: "Write layers as deltas against the earlier builds that --inventory lists.")
    var deltas = false
    @Flag(help: "Include the Go vulnerability database.") var vulndb = false
    @Flag(help: "Export a named module without its dependencies.")
    var noDependencies = false
    @Flag(help: "Include private content. It stays private after import.")
    var includePrivate = false
    @Flag(help: "Export the cached parts even if other parts are missing.")
    var incomplete = false
    @OptionGroup var strictness: StrictOption
    @OptionGroup var options: ConfigurationOptions

    func validate() throws {
        guard !subjects.isEmpty || !goSum.isEmpty || rollout != nil || vulndb else {
            throw ValidationError("specify at least one image or module")
        }
        guard !deltas || inventory != nil else {
            throw ValidationError("--deltas needs --inventory; run `edgenode inventory` on the target node")
        }
    }

    func run() async throws {
        var request = ExportRequest(
            platforms: platform, includesPrivate: includePrivate, isIncomplete: incomplete,
            inventory: inventory.map { Self.absolute($0) })
        (request.usesDeltas, request.rollout) = (deltas, rollout)
        if vulndb { request.includesVulnDB = true }
        let configuration = try options.load().configuration
        let parser = try PinPattern(configuration)
        var reader = WorkloadReader(isForCommand: true)
        var lines: [SelectorFile.Line] = []
        for subject in subjects { lines += try Self.add(subject, to: &request, parser, reader: &reader) }
        lines += try reader.finish()
        var warnings = reader.warnings
        for line in lines {
            do throws(CommandFailure) {
                warnings += [try parser.checkClientName(of: line, isStrict: true)].compactMap(\.self)
                if !line.isInferred { try Self.add(named: line.name, to: &request, parser) }
                if let platform = line.platform, let image = request.images.last {
                    request.add(platforms: ["\(platform)"], of: image)
                }
            } catch { throw line.failure(error) }
        }
        if !noDependencies {
            request.withDependencies = request.modules.filter { name in
                subjects.contains { $0 == name || $0 == "go:" + name }
            }
        }
        for file in goSum { Self.add(try SelectorFile.sums(in: file), to: &request) }
        for (index, name) in request.images.enumerated().reversed() where try TagSelector(name) != nil {
            let images = try await NodeClient.forNode(of: configuration).withContent { content in
                try await content.images(selectedBy: SelectorFile.Line(name: name, location: nil), parser) {
                    Terminal.printError("note: \($0)")
                }
            }
            request.images.replaceSubrange(index...index, with: images)
            for image in images { request.add(platforms: request.namedPlatforms?[name] ?? [], of: image) }
        }
        if output == "-", isatty(STDOUT_FILENO) == 1 {
            throw CommandFailure(
                .usage, "refusing to write a bundle to a terminal; specify a file with --output")
        }
        let file = try FileOutput(output)
        try await StoreAccess.withHostedStore(configuration) { store in
            let asked = try await Self.adding(
                lines.filter(\.isInferred), to: request, from: store, parser, warnings: &warnings)
            try strictness.report(warnings)
            let summary = try await store.planExport(asked)
            for note in summary.notes { Terminal.printError("note: \(note)") }
            guard summary.refused.isEmpty else {
                for reason in summary.refused { Terminal.printError("edgenode: \(reason)") }
                throw CommandFailure(.incomplete, "nothing was exported")
            }
            let (byteCount, body) = try await store.export(asked)
            let line = ProgressLine()
            try await file.write(body, expecting: byteCount) { done in
                line.show("exporting: \(ByteSize.rounded(done)) of \(ByteSize.rounded(byteCount))")
            }
            line.end()
            var text = "exported \(pluralize(summary.objects, "object")), \(ByteSize.rounded(byteCount))"
            if summary.leftOut > 0 {
                text +=
                    "; omitted \(pluralize(summary.leftOut, "object")) that the target already has, "
                    + "\(ByteSize.rounded(summary.leftOutBytes))"
            }
            if let count = summary.deltas, let savings = summary.deltaSavings {
                text += "; \(pluralize(count, "layer delta")) saved \(ByteSize.rounded(savings))"
            }
            Terminal.printError(text)
        }
    }

    /// Checks that a module name has the form `module@version` with an exact version.
    private static func versioned(_ module: String) throws(CommandFailure) -> String {
        let parts = module.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
        if parts.count == 2, (try? ModuleVersion(parts[1])) != nil { return module }
        throw CommandFailure(
            .usage,
            "module \(module) has no version: specify \(parts[0])@v..."
                + (parts.count == 1 ? ", or write oci:\(module) for an image" : ""))
    }

    static func absolute(_ path: String) -> String {
        path.hasPrefix("/") ? path : FileManager.default.currentDirectoryPath + "/" + path
    }

    /// Adds the inferred images that can be exported, and warns about the others, as `warm` has skipped them too.
    private static func adding(
        _ inferred: [SelectorFile.Line], to request: ExportRequest, from store: any HostedAdministration,
        _ parser: PinPattern, warnings: inout [SourceWarning]
    ) async throws -> ExportRequest {
        var result = request
        for line in inferred {
            let name = line.name.removing(prefix: "oci:") ?? line.name
            guard !result.images.contains(name) else { continue }
            var single = ExportRequest(
                platforms: request.platforms, includesPrivate: request.includesPrivate,
                isIncomplete: request.isIncomplete)
            single.images = [name]
            var obstacle: String?
            do {
                _ = try parser.parse(line.name)
                obstacle = try await store.planExport(single).refused.first
            } catch let failure as CommandFailure {
                obstacle = failure.message
            }
            if let obstacle { warnings.append(line.skipped(obstacle)) } else { result.images.append(name) }
        }
        guard inferred.isEmpty || !result.images.isEmpty || !result.modules.isEmpty else {
            throw CommandFailure(
                .badData,
                (warnings.map(\.text) + ["the sources name no usable image"]).joined(separator: "\n"))
        }
        return result
    }

    /// Adds a name or the modules of a file, and returns the lines of any other file.
    private static func add(
        _ subject: String, to request: inout ExportRequest, _ parser: PinPattern, reader: inout WorkloadReader
    ) throws(CommandFailure) -> [SelectorFile.Line] {
        switch try SelectorFile(subject, reader: &reader) {
        case nil: try add(named: subject, to: &request, parser)
        case .sums(let sums): add(sums, to: &request)
        case .module, .workspace:
            let sums = try SelectorFile.sums(beside: subject)
            guard !sums.isEmpty else {
                throw CommandFailure(
                    .usage,
                    "\(subject) has no go.sum next to it, which lists all required modules; run go mod tidy")
            }
            for file in sums { add(file, to: &request) }
        case .list(let lines): return lines
        }
        return []
    }

    private static func add(
        named name: String, to request: inout ExportRequest, _ parser: PinPattern
    ) throws(CommandFailure) {
        switch parser.subject(name) {
        case .module(let module): request.modules.append(try versioned(module))
        case .image(let image): request.images.append(image)
        }
    }

    private static func add(_ sums: GoSum, to request: inout ExportRequest) {
        let whole = Set(sums.modulesWithZips)
        for module in sums.modules {
            if whole.contains(module) {
                request.modules.append("\(module)")
            } else {
                request.modFiles.append("\(module)")
            }
        }
    }
}

struct InventoryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "inventory",
        abstract: "List the digests of all cached content, so that an export can omit it.",
        discussion: """
            EXAMPLE
              edgenode inventory -o site.inventory            on the target
              edgenode export --inventory site.inventory ...  on a node with network access
            """)

    @Option(
        name: .shortAndLong,
        help: ArgumentHelp("The file to write, or - for standard output.", valueName: "file"),
        completion: .file())
    var output = "-"
    @OptionGroup var strictness: StrictOption
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        let file = try FileOutput(output)
        try await StoreAccess.withHostedStore(try options.load().configuration) { store in
            try await file.write(try await store.inventory(), expecting: nil) { _ in }
        }
    }
}
