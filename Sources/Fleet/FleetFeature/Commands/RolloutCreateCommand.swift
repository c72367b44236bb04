import ArgumentParser
import FleetConfig
import FleetHeadOffice
import FleetModel
import GoModule
import NodeCommands
import NodeConfig
import NodeEnvironment
import NodeRuntime
import OCI
import Prefetch
import Routing
import Selectors
import Support
import Warming
import Workloads

struct RolloutCreateCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create", abstract: "Create a rollout, or its next revision.",
        discussion: """
            Sources are those of `edgenode warm`. Tags are resolved to digests now, and every site gets the same. If \
            nothing has changed, no revision is created. The command then waits while the head office fetches the \
            content. A login needs the role deployer.

            The command fails if it skips an image that is not built locally, or if a registry or a module proxy does \
            not resolve a tag or a query such as @latest. Digests, module versions and imports work offline.

            EXAMPLES
              edgenode rollout create till --from site/till:4.2 --to 'shop-*' --canary shop-oslo
              helm template chart/ | edgenode rollout create till --from - --to region=north
              edgenode rollout create base --from 'nginx:^1.27,newest=2' --to '*' --refresh 24h
            """)

    @Argument(help: "The rollout's name.") var name: String
    @Option(
        help: ArgumentHelp(
            "An image, a module, or a file or directory that lists them. May be repeated.",
            valueName: "source"),
        completion: .file())
    var from: [String] = []
    @Option(
        help: ArgumentHelp(
            "A pattern for site names, or a label such as region=north; with commas, all must match. May be repeated.",
            valueName: "sites"))
    var to: [String] = []
    @Option(
        help: ArgumentHelp(
            "The sites that get the revision first, selected as with --to. May be repeated.",
            valueName: "sites")) var canary: [String] = []
    @Option(
        help: ArgumentHelp(
            "How long the canaries must be complete before the others start.", valueName: "time"))
    var canaryTime: String?
    @Option(
        help: ArgumentHelp("When sites fetch, in their local time, such as 22:00-06:00.", valueName: "hours"))
    var window: String?
    @Option(help: "The number of nodes at each site that store the content. Defaults to all.") var replicas:
        Int?
    @Option(help: ArgumentHelp("Resolve the images again at this interval, such as 24h.", valueName: "time"))
    var refresh: String?
    @Option(
        help: ArgumentHelp("A file with [[policy]] and [bandwidth] for the sites.", valueName: "file"),
        completion: .file())
    var settings: String?
    @Option(
        help: ArgumentHelp(
            "Include the Go toolchain that a module requires, for this platform. May be repeated. "
                + "Use none if the sites have it installed.", valueName: "os/arch"))
    var toolchain: [String] = []
    @OptionGroup var strictness: StrictOption
    @Flag(help: "Show the changes and the expected WAN traffic, and create nothing.") var dryRun = false
    @OptionGroup var condition: RolloutCommand.Precondition
    @OptionGroup var options: FleetOptions

    func validate() throws {
        guard !from.isEmpty || settings != nil else { throw ValidationError("specify --from or --settings") }
        guard !to.isEmpty else { throw ValidationError("specify the sites with --to; '*' means all") }
        _ = try toolchainPlatforms()
        guard canaryTime == nil || !canary.isEmpty else {
            throw ValidationError("--canary-time needs --canary")
        }
    }

    func run() async throws {
        var draft = RolloutDraft()
        // A canary is a target too.
        draft.delivery.targets = (to + canary).map { SiteSelector(rawValue: $0) }
        draft.delivery.canaries = canary.map { SiteSelector(rawValue: $0) }
        (draft.delivery.window, draft.delivery.replicas) = (window, replicas)
        if let defect = Rollout(name, after: nil, Rollout.Content(), draft.delivery, now: 0).defect {
            throw CommandFailure(.usage, defect)
        }
        draft.canarySeconds = try Self.seconds(canaryTime, "--canary-time") ?? 0
        draft.refreshSeconds = try Self.seconds(refresh, "--refresh")
        if let settings {
            do { draft.settings = try TextFile(settings, limit: RolloutDraft.settingsByteLimit).text } catch {
                throw CommandFailure(error)
            }
            do { _ = try RolloutSettings(draft.settings ?? "") } catch {
                throw ConfigurationError(file: settings, issues: error.issues)
            }
        }
        let client = try options.location.client()
        let configuration = try await options.location.configuration(for: from)
        let parser = try PinPattern(configuration)
        // The head office may hide its private names from a deployer, and the rollout must still have those modules.
        let direct = DirectModules {
            [known = configuration.privateModules, hidden = configuration.inherited.hashed] path in
            known.matches(path) || hidden.contains { $0.contains(path) }
        }
        let request = try await readSources(parser, client, direct)
        var names: Set<String> = []
        let namedPlatforms = request.namedPlatforms
        draft.images = request.imageNames.filter { names.insert($0.name).inserted }.map { line in
            let platforms = Set(namedPlatforms[line.name] ?? []).map(\.description).sorted()
            var image = RolloutDraft.Image(name: line.name, location: line.location)
            image.platforms = platforms.isEmpty ? nil : platforms
            return image
        }
        let modules = try await fetch(request.modules, client)
        draft.files = modules.files.map(\.content)
        var change = try await client.changeRollout(
            dryRun ? RolloutRoutes.plan : RolloutRoutes.create,
            RolloutRequest(name, draft, ifRevision: condition.ifRevision, isStrict: strictness.strict))
        if let note = change.unconfirmedName(isStrict: strictness.strict) {
            throw CommandFailure(
                .incomplete,
                "\(note); the head office has used it nevertheless, so upgrade the head office, and run this again"
            )
        }
        change.notes +=
            request.warnings.map(\.text) + direct.notes + notes(onToolchains: modules.missingToolchains)
        if draft.images.contains(where: { $0.platforms != nil }),
            change.details?.images.contains(where: { $0.platforms != nil }) != true
        {
            change.notes.append("the head office ignores platform: in compose files; upgrade it")
        }
        let fleet = try await client.fleet()
        let sites = fleet.sites.count { site in
            draft.delivery.targets.contains { $0.matches(SiteIdentity(name: site.name, labels: site.labels)) }
        }
        for (option, selectors) in [("--to", to), ("--canary", canary)] {
            for text in selectors {
                let selector = SiteSelector(rawValue: text)
                guard
                    !fleet.sites.contains(where: {
                        selector.matches(SiteIdentity(name: $0.name, labels: $0.labels))
                    })
                else { continue }
                let terms = text.split(separator: ",").map { "\(option) '\($0)'" }
                let remedy =
                    terms.count > 1
                    ? "terms joined by commas must all match, so for alternatives use \(terms.joined(separator: " "))"
                    : "see edgenode fleet"
                Terminal.printError("warning: \(option) \(text) matches no site that has reported; \(remedy)")
            }
        }
        try RolloutCommand.show(
            change, options,
            change.changed
                ? "\(dryRun ? "would create" : "created") revision \(change.revision) of \(name) for \(pluralize(sites, "site"))"
                : "\(name) is unchanged at revision \(change.revision)")
        if let estimate = change.estimate, !options.json {
            RevisionText.estimate(estimate, sites: sites).forEach(Terminal.show)
        }
        guard !dryRun else { return }
        let wait = StockWait(name: name, revision: change.revision, client: client)
        for warning in await wait.run(from: fleet) { Terminal.printError("warning: \(warning)") }
    }

    private func toolchainPlatforms() throws -> [Platform] {
        try toolchain.filter { $0 != "none" }.map { try WarmCommand.parsePlatform($0) }
    }

    /// - Throws: if the rollout would lack an image.
    private func readSources(_ parser: PinPattern, _ client: NodeClient, _ direct: DirectModules) async throws
        -> WarmRequest
    {
        var request = try direct.request(
            from.map { SelectorFile.isDirectory($0) && !$0.contains("/") ? "./\($0)" : $0 }, parser)
        try await client.withContent { try await request.resolveInferredImages(with: $0, parser) }
        request.modules.includeToolchains(for: try toolchainPlatforms())
        let toolchains = notes(onToolchains: request.modules.missingToolchains)
        try strictness.check(request.warnings + toolchains.map { SourceWarning(.remark, $0) })
        let skipped = request.warnings.filter { $0.kind == .skipped }.map(\.text)
        guard skipped.isEmpty else {
            let summary = "created nothing, because the sites would lack what was skipped"
            throw CommandFailure(.badData, (skipped + [summary]).joined(separator: "\n"))
        }
        return request
    }

    /// Every site stores all modules of a rollout, so a toolchain is too large to include unasked.
    private func notes(onToolchains names: [String]) -> [String] {
        let remedy = "add --toolchain linux/amd64 for each platform that builds, or --toolchain none"
        return toolchain.contains("none")
            ? [] : names.map { WarmCommand.note(onToolchain: $0, remedy: remedy) }
    }

    /// Has the node fetch the modules.
    private func fetch(_ modules: WarmList, _ client: NodeClient) async throws -> PrefetchPlan.Summary {
        guard !modules.items.isEmpty else { return PrefetchPlan.Summary() }
        let line = ProgressLine()
        let summary = try await client.withContent { node in
            let content = CurrentContent(node, remedy: "name a version, which works offline")
            let run = PrefetchRun(content, concurrency: 8) { event in
                if case .progress(let progress) = event {
                    line.show("resolving modules: \(progress.summary)")
                }
            }
            return try await run.run(modules)
        }
        line.end()
        guard summary.failures.isEmpty else {
            throw CommandFailure(.incomplete, summary.failures.prefix(20).joined(separator: "\n"))
        }
        return summary
    }

    private static func seconds(_ text: String?, _ option: String) throws -> Int? {
        try text.map { Int(try DurationText.parse($0, option: option).components.seconds) }
    }
}
