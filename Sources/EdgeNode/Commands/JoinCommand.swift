import ArgumentParser
import Certificates
import FleetModel
import FleetSiteJoin
import Gossip
import NodeCluster
import NodeConfig
import NodeEnvironment
import NodeHealth
import Routing
import Support

struct JoinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "join",
        abstract: "Join a site or a cluster with a token.",
        discussion: """
            With a token from `edgenode site add`, the node enrolls at the head office and gets its settings from \
            there. The command starts the service and prints the command for the site's clients.

            With a token from `edgenode cluster invite`, no member has to be online. Start or restart the node after \
            joining.

            Use - to read the token from standard input, which keeps it out of the shell history.

            EXAMPLES
              sudo edgenode join edgenode-site-...
              edgenode join - < token
              edgenode join edgenode-join-v1:...
            """)

    @Argument(help: ArgumentHelp("The token, or - for standard input.", valueName: "token"))
    var token: String
    @Option(
        help: ArgumentHelp(
            "The site to create, with a token that enrolls many sites. The default is the node's name.",
            valueName: "name"))
    var site: String?
    @OptionGroup var options: ConfigurationOptions

    func run() async throws {
        var text = token
        if token == "-" {
            do throws(TextFileError) { text = try TextFile.firstLine(of: token) ?? "" } catch {
                throw CommandFailure(error)
            }
        }
        if case let word = TextDecoding.word(text), word.hasPrefix(SiteToken.prefix) {
            return try await joinSite(try SiteToken(parsing: word))
        }
        guard site == nil else {
            throw CommandFailure(.usage, "--site needs a token from `edgenode site add`")
        }
        let location = try ClusterCommandContext(options)
        let parsed = try ClusterToken(parsing: text)
        try location.admission.join(parsed)
        Terminal.show("joined the cluster \(ClusterID(root: parsed.root)), zone \(parsed.invitation.zone)")
        Terminal.show("next: start or restart the node")
    }

    private func joinSite(_ token: SiteToken) async throws {
        let (before, file) = try options.load()
        let data = DataDirectory(before.node.dataDirectory)
        try data.enter()
        let running = data.isInUse ? try RunFile.read(from: data.runFile) : nil
        let previousAuthority = before.tlsDirectory.authority
        let enrollment = try await SiteEnroller(token, site: site, configuration: before).enroll()
        let isNew = enrollment.login != before.enrollment?.login
        show(enrollment, isNew: isNew, previous: before.enrollment)

        let after = try ConfigurationFile.load(file).parsed.configuration
        try after.installSiteFiles(extendingAuthority: true)
        for finding in SiteChecks(after).local {
            Terminal.printError(
                "warning: " + [finding.text, finding.remedy].compactMap(\.self).joined(separator: "; "))
        }
        after.warnIfAuthorityDiffers(from: previousAuthority)
        if try SystemService.start(for: file) || running != nil {
            try await waitUntilServing(data, replacing: isNew ? running : nil)
            Terminal.show("the node is running")
        } else {
            Terminal.show("next: start the node with: edgenode run")
        }
        try after.siteClientInstructions().forEach(Terminal.show)
    }

    private func show(_ enrollment: SiteEnrollment, isNew: Bool, previous: SiteEnrollment?) {
        let record = enrollment.profile.site
        Terminal.show(
            isNew
                ? "joined the site \(record.name) with the key \(enrollment.key)"
                : "this node has already joined the site \(record.name) with this token; a cloned machine needs a new token"
        )
        if let site, site != record.name {
            Terminal.printError("warning: --site has no effect, because the token is for one site")
        }
        guard let previous, previous.key != enrollment.key,
            previous.profile.site.name != record.name
                || record.nodes.contains(where: { $0.key == previous.key })
        else { return }
        Terminal.show(
            "unless this machine is a clone, remove its previous key at the head office: "
                + "sudo edgenode site remove \(previous.profile.site.name) --node \(previous.key)")
    }

    /// Waits until the node has the head office's names, without which the client script would be incomplete.
    /// - Parameter previous: the run file from before the node's restart.
    private func waitUntilServing(_ data: DataDirectory, replacing previous: RunFile?) async throws {
        var state = "the node has not restarted; restart it"
        let isServing = try await PeriodicTask.poll(every: .milliseconds(200), within: .seconds(60)) {
            guard let running = try RunFile.read(from: data.runFile), running != previous,
                let answer = try? await NodeClient(running).get(NameTable.path)
            else { return false }
            state = "the node has not reached its parent; run: sudo edgenode doctor"
            return (try? NameTable(parsing: answer.body))?.isComplete == true
        }
        if isServing { return }
        throw CommandFailure(
            .incomplete, "\(state)\nafter that, `sudo edgenode tls show` prints the command for the clients")
    }
}
