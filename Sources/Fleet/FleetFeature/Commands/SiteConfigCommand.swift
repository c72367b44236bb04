import ArgumentParser
import FleetHeadOffice
import NodeCommands
import NodeConfig
import Support

struct SiteConfigCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "config", abstract: "Show or change the settings of a site, of a label or of all sites.",
        discussion: """
            A site's own value replaces that of a label, which replaces that for all sites. Of two labels, the \
            later in alphabetical order wins. A node's own files override them all.

            EXAMPLES
              sudo edgenode site config --all --set store.capacity=20GiB
              sudo edgenode site config --label link=lte --set 'bandwidth.rate=8 Mbit/s' --dry-run
              sudo edgenode site config shop-oslo --file oslo.toml
            """)

    @Argument(help: "The site's name.") var name: String?
    @Option(help: ArgumentHelp("Select the settings of the sites with this label.", valueName: "key=value"))
    var label: [String] = []
    @Flag(help: "Select the settings of all sites.") var all = false
    @Option(
        help: ArgumentHelp(
            "Set a key. Separate the items of a list by commas. May be repeated.", valueName: "key=value"))
    var set: [String] = []
    @Option(help: ArgumentHelp("Remove a key. May be repeated.", valueName: "key"))
    var unset: [String] = []
    @Option(
        help: ArgumentHelp(
            "Replace the selected settings with those of a TOML file, or of standard input for -.",
            valueName: "file"), completion: .file())
    var file: String?
    @Flag(help: "Check the change and show it, but do not save it.") var dryRun = false
    @OptionGroup var options: FleetOptions

    func validate() throws {
        guard label.count + (name == nil ? 0 : 1) + (all ? 1 : 0) == 1 else {
            throw ValidationError("specify exactly one of a site, --label and --all")
        }
    }

    func run() async throws {
        var change = SettingsChange()
        change.site = name
        change.label = label.first
        change.all = all
        guard file != nil || !set.isEmpty || !unset.isEmpty else { return try await list(change) }
        change.set = set
        change.unset = unset
        change.dryRun = dryRun
        if let file {
            do { change.file = try TextFile(file, limit: SettingsChange.fileByteLimit).text } catch {
                throw CommandFailure(error)
            }
        }
        let reply: SettingsListing
        do {
            reply = try await options.location.client().call(SettingsRoutes.change, change)
        } catch let failure as CommandFailure where failure.status == .usage {
            throw CommandFailure(
                .usage, change.file.map { addingLines(to: failure.message, of: $0) } ?? failure.message)
        }
        try options.show(reply, lines: SettingsText.outcome(reply))
        for warning in reply.warnings { Terminal.printError("warning: \(warning)") }
        InventoryCommit.notes(notReplicatedTo: reply.notReplicatedTo).forEach(Terminal.printError)
    }

    private func list(_ selection: SettingsChange) async throws {
        let reply = try await options.location.client().call(SettingsRoutes.list, selection)
        try options.show(reply, lines: SettingsText.document(reply))
        for warning in reply.warnings { Terminal.printError("warning: \(warning)") }
    }

    /// The head office checks values without their positions, so the same errors are looked for in the file.
    private func addingLines(to message: String, of text: String) -> String {
        var issues: [ConfigurationIssue] = []
        do { _ = try NodeConfiguration.parse(text, environment: ["HOME": "/"]) } catch {
            issues = error.issues
        }
        return message.split(separator: "\n").map { line -> String in
            let found = issues.firstIndex { line.hasSuffix(": \($0.key): \($0.message)") }
            return found.map { "the file is invalid: \(issues.remove(at: $0))" } ?? String(line)
        }.joined(separator: "\n")
    }
}
