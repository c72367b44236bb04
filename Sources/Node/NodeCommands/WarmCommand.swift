import ArgumentParser
import FoundationEssentials
import GoModule
import NodeConfig
import NodeEnvironment
import NodeRuntime
import OCI
import Prefetch
import Selectors
import StatusReport
import StatusUI
import Support
import Warming
import Workloads

package struct WarmCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "warm",
        abstract: "Prefetch modules and images into the running node's cache.",
        discussion: """
            Arguments are modules or packages (path@version, path@branch, or path for the latest version), \
            images, tag selectors (app:4.*, app:^4.2,newest=3), and files: go.sum, go.mod, go.work, Kubernetes \
            YAML, compose files, quadlets, Dockerfiles, or a list with one name per line and # for comments. A \
            directory stands for its go.work or go.mod, or else for such files below it. Kustomizations and \
            charts are rendered with their own tools where necessary. Use - for \
            standard input. With --url, that node fetches the content, and only its progress is sent here.

            For a module or program, the node fetches everything needed to build it: its dependencies, the \
            go.mod files of the module graph, and checksum records. For an image, it fetches the index and \
            the platform's manifest, configuration and layers. Exits with 1 if anything could not be \
            fetched or did not fit in the store. Run the command again to resume.

            With --check, nothing is fetched. The command lists what the site could not serve offline, and \
            exits with 0 if there is nothing, with 1 if there is, with 69 if that is unknown or a source was \
            partly skipped, and with 65 if there is nothing to check. Locally built images and GOPRIVATE modules \
            are only counted.

            \(SelectorHelp.text)

            EXAMPLES
              edgenode warm go.sum
              edgenode warm --check compose.yaml
              edgenode warm golang.org/x/net@v0.34.0 rsc.io/quote
              edgenode warm nginx:1.27 quay.io/team/app:v2 --platform linux/amd64 --platform linux/arm64
              edgenode warm --pin tools/go.sum docker.io/library/debian:12-slim
            """)

    @Argument(
        help: ArgumentHelp("Modules, images, or files that list them.", valueName: "name"),
        completion: .file())
    var subjects: [String]
    @Option(
        help: ArgumentHelp(
            "The image platform to fetch. May be repeated. Defaults to this machine's platform.",
            valueName: "os/arch[/variant]"), transform: Self.parsePlatform)
    var platform: [Platform] = []
    @Flag(help: "Fetch all platforms of each image.")
    var allPlatforms = false
    @Flag(
        help: "Also fetch the toolchains that the programs and named modules require, for the same platforms."
    )
    var toolchains = false
    @Option(help: ArgumentHelp("The number of concurrent requests (1 to 64).", valueName: "number"))
    var parallel = 8
    @Flag(help: "Pin the fetched content to protect it from eviction.")
    var pin = false
    @Flag(help: "Fetch nothing, and report whether the site could serve all of it offline.")
    var check = false
    @OptionGroup var strictness: StrictOption
    @OptionGroup var location: NodeAddressOptions

    package init() {}

    /// The maximum number of lines about files that were fetched but are not cached.
    private static let shownAtMost = 20

    package func validate() throws {
        guard !subjects.isEmpty else { throw ValidationError("specify at least one file, module or image") }
        if allPlatforms, !platform.isEmpty {
            throw ValidationError("--all-platforms and --platform cannot be used together")
        }
        if check, pin || allPlatforms {
            throw ValidationError("--check cannot be used with --pin or --all-platforms")
        }
        guard (1...64).contains(parallel) else {
            throw ValidationError("--parallel must be between 1 and 64")
        }
    }

    package func run() async throws {
        let configuration = try await location.configuration(for: subjects)
        let parser = try PinPattern(configuration)
        let direct = DirectModules(except: configuration.privateModules.matches)
        var request = try direct.request(subjects, parser, platforms: allPlatforms ? [] : platforms)
        if toolchains { request.modules.includeToolchains(for: platforms) }
        let client = try client(configuration)
        if check { return try await check(request, OfflineCheck(client: client, parser: parser), direct) }
        let line = ProgressLine()
        let summary = try await client.withContent { node in
            try await request.resolveInferredImages(with: node, parser)
            try strictness.report(request.warnings)
            let content: any ContentService =
                strictness.strict ? CurrentContent(node, remedy: "omit --strict to use the cache") : node
            try await request.selectTags(from: content, parser) { Terminal.printError("note: \($0)") }
            var run = PrefetchRun(content, concurrency: parallel) { event in
                switch event {
                case .progress(let progress): line.show("warming: \(progress.summary)")
                case .problem(let text): line.printError("edgenode: \(text)")
                }
            }
            run.databases = configuration.sumdbs.map(\.name)
            if pin { run.pins = try await WarmPins(client, images: request.pins, for: .warmCommand) }
            return try await run.run(request.modules, request.images)
        }
        line.end()
        note(direct, toolchains: summary.missingToolchains)
        let reserveNote = location.url == nil ? configuration.storeConfiguration.reserveNote : nil
        try await report(summary, client, reserveNote: reserveNote)
    }

    private var platforms: [Platform] { platform.isEmpty ? [.ofThisMachine] : platform }

    /// Says which modules are left out.
    private func note(_ direct: DirectModules, toolchains: [String]) {
        let notes =
            direct.notes
            + toolchains.map { Self.note(onToolchain: $0, remedy: "add --toolchains to include it") }
        for note in notes { Terminal.printError("note: \(note)") }
    }

    package static func note(onToolchain name: String, remedy: String) -> String {
        "left out the Go toolchain \(name), which a client with an older Go downloads before it builds; \(remedy)"
    }

    private func check(_ request: WarmRequest, _ site: OfflineCheck, _ direct: DirectModules) async throws {
        var request = request
        try await request.resolveInferredImages(with: site, site.parser)
        let warnings = request.warnings
        try strictness.report(warnings)
        try await request.selectTags(from: site, site.parser) { Terminal.printError("note: \($0)") }
        let (items, toolchains) = try await site.states(of: request, platforms: platforms)
        note(direct, toolchains: toolchains)
        guard !items.isEmpty else { throw CommandFailure(.badData, "the sources name nothing to check") }
        let lacking = items.filter { !$0.state.isPullable }
        for line in Table.offline(lacking, now: Int64(Date().timeIntervalSince1970), in: .text).lines {
            Terminal.show(line)
        }
        guard lacking.allSatisfy({ $0.state == .unknown }) else {
            throw CommandFailure(
                .incomplete,
                "not everything can be pulled offline: \(items.stateSummary); run this without --check")
        }
        let gaps = warnings.count { $0.kind == .skipped || $0.kind == .doubt }
        guard lacking.isEmpty, gaps == 0 else {
            throw CommandFailure(
                .unavailable,
                "cannot tell whether the site has all that the sources need: \(items.stateSummary)"
                    + (gaps == 0 ? "" : ", and \(pluralize(gaps, "warning")) about what was skipped"))
        }
        let unchecked = [
            (warnings.count { $0.kind == .local }, "locally built image"),
            (direct.notes.count, "GOPRIVATE module"),
        ]
        .filter { $0.0 > 0 }.map { pluralize($0, $1) }
        Terminal.show(
            unchecked.isEmpty
                ? "everything can be pulled offline: \(items.stateSummary)"
                : "the checked content can be pulled offline: \(items.stateSummary); "
                    + "not checked: \(unchecked.joined(separator: ", "))")
    }

    private func client(_ configuration: NodeConfiguration) throws -> NodeClient {
        if let url = location.url { return try NodeClient(url: url) }
        // Pinning needs the run file's token, so a user who cannot read the file gets an error before
        // anything is fetched.
        if pin, let running = try configuration.nodeIfRunning() { return running }
        return try NodeClient.forNode(of: configuration)
    }

    /// Reports what the node has cached. Only the node's own user can query that, so other users see what was
    /// fetched.
    private func report(_ summary: PrefetchPlan.Summary, _ client: NodeClient, reserveNote: String?)
        async throws
    {
        var isKnown = client.isTrusted
        var missing: [PrefetchPlan.File] = []
        if isKnown {
            do { missing = try await client.missing(of: summary.files) } catch {
                isKnown = false
                Terminal.printError("edgenode: failed to check which files are cached: \(error)")
            }
        }
        for file in missing.prefix(Self.shownAtMost) {
            Terminal.printError("edgenode: \(file.name) was fetched but is not cached; the store may be full")
        }
        let bytes = summary.files.reduce(0) { $0 + $1.bytes } - missing.reduce(0) { $0 + $1.bytes }
        Terminal.show(
            "\(pluralize(summary.files.count - missing.count, "file")) \(isKnown ? "cached" : "fetched"), "
                + "\(ByteSize.rounded(bytes)); \(summary.failures.count) failed")
        var problems: [String] = []
        if !summary.failures.isEmpty {
            problems.append("failed to fetch \(pluralize(summary.failures.count, "file")); see above")
        }
        if !missing.isEmpty {
            problems.append(
                "the store has no space for \(pluralize(missing.count, "fetched file")): raise "
                    + "store.capacity, lower store.reserved_free, free disk space or remove pins, "
                    + "then run this again"
                    + (reserveNote.map { " (\($0))" } ?? ""))
        }
        guard problems.isEmpty else {
            throw CommandFailure(.incomplete, problems.joined(separator: "\n"))
        }
    }

    package static func parsePlatform(_ text: String) throws -> Platform {
        guard let platform = Platform(parsing: text) else {
            throw ValidationError(
                "invalid platform \(text): expected os/architecture[/variant], such as linux/arm/v7")
        }
        return platform
    }
}
