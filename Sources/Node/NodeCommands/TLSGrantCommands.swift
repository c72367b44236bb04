import ArgumentParser
import AutoTLS
import Certificates
import Gossip
import NodeEnvironment
import Support

struct TLSGrantsCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "grants", abstract: "List the certificate names that members have or request.",
        discussion: "Run it on the node that has the CA.")

    private struct Row: Encodable {
        let node: String
        let name: String?
        let granted, inherited, pending, withdrawn: [HostName]
    }

    private struct Report: Encodable {
        let members: [Row]
        let batch: String?
    }

    @Flag(help: "Print the list as JSON.") var json = false
    @OptionGroup var options: ConfigurationOptions

    func run() throws {
        let grants = try options.issuerDirectory().readGrants()
        guard json else { return Self.lines(grants).forEach(Terminal.show) }
        let batch = grants.batch
        try Terminal.show(
            snakeCaseJSON: Report(members: Self.rows(grants), batch: batch.hosts.isEmpty ? nil : batch.id))
    }

    private static func rows(_ grants: NameGrants) -> [Row] {
        let rows = grants.members.map { node, member in
            Row(
                node: node, name: member.name, granted: member.granted, inherited: member.inherited,
                pending: member.pending, withdrawn: member.withdrawn)
        }
        return rows.sorted { ($0.name ?? "", $0.node) < ($1.name ?? "", $1.node) }
    }

    static func lines(_ grants: NameGrants) -> [String] {
        guard !grants.members.isEmpty else { return ["no member has requested a certificate yet"] }
        let batch = grants.batch
        var (lines, hasConflicts) = ([String](), false)
        for row in rows(grants) {
            let pending = batch.hosts[row.node] ?? []
            let conflicts = row.pending.filter { !pending.contains($0) }
            hasConflicts = hasConflicts || !conflicts.isEmpty
            let lists = [
                ("granted  ", row.granted), ("inherited", row.inherited), ("pending  ", pending),
                ("conflict ", conflicts), ("withdrawn", row.withdrawn),
            ]
            lines.append("\(TerminalText.line(row.name ?? "-"))  \(row.node)")
            for (label, hosts) in lists where !hosts.isEmpty { lines.append("  \(label)  \(hosts.listed)") }
        }
        if !batch.hosts.isEmpty {
            lines += [
                "",
                "The members chose the pending names themselves. If each name belongs to its member, run:",
                "  sudo edgenode tls grant --pending \(batch.id)",
            ]
        }
        if hasConflicts {
            lines += [
                "", "A name in conflict is also claimed by another member. To grant it, run:",
                "  sudo edgenode tls grant KEY NAME",
            ]
        }
        return lines
    }
}

struct TLSGrantCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "grant", abstract: "Grant certificate names to a cluster member.",
        discussion: """
            Run it on the node that has the CA. The names are bound to the member's key. A member that is up gets \
            its new certificate within seconds.

            EXAMPLE
              sudo edgenode tls grant edgenode-ed25519:... oslo.corp.example 10.7.0.2
            """)

    @Argument(help: "The member's public key, as shown by `edgenode key` there.") var node: String?
    @Argument(help: ArgumentHelp("DNS names and IP addresses.", valueName: "host"), transform: parseHost)
    var hosts: [HostName] = []
    @Option(
        help: ArgumentHelp(
            "Grant the pending names that `edgenode tls grants` listed with this ID.", valueName: "id"))
    var pending: String?
    @OptionGroup var options: ConfigurationOptions

    func run() throws {
        guard pending == nil ? !hosts.isEmpty : node == nil else {
            throw CommandFailure(
                .usage, "specify either a member's key and its names, or --pending; see `edgenode tls grants`"
            )
        }
        let directory = try options.issuerDirectory()
        guard let node else { return try grantPending(in: directory) }
        let authority = try Issuer(directory).authority
        if let host = hosts.first(where: { !authority.permits($0) }) {
            throw CommandFailure(
                .usage,
                "nothing was granted, because the CA does not permit \(host); first run: edgenode tls init --permit \(host)"
            )
        }
        let key = try options.otherMember(node)
        try directory.changeGrants { $0[key].grant(hosts) }
        Terminal.show("granted \(hosts.listed) to \(key)")
    }

    private func grantPending(in directory: TLSDirectory) throws {
        let batch: NameGrants.Batch = try directory.changeGrants { grants in
            let batch = grants.batch
            guard batch.id == pending else {
                throw CommandFailure(
                    .badData,
                    "nothing was granted, because the pending names have changed; review them again: edgenode tls grants"
                )
            }
            grants.grant(batch)
            return batch
        }
        for (node, hosts) in batch.hosts.sorted(by: { $0.key < $1.key }) {
            Terminal.show("granted \(hosts.listed) to \(node)")
        }
    }
}

struct TLSWithdrawCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "withdraw", abstract: "Withdraw or decline certificate names of a cluster member.",
        discussion:
            "Run it on the node that has the CA. Certificates that were already issued stay valid until they expire."
    )

    @Argument(help: "The member's public key, as shown by `edgenode key` there.") var node: String
    @Argument(
        help: ArgumentHelp(
            "DNS names and IP addresses. The default is all that the member has or requests.",
            valueName: "host"),
        transform: parseHost)
    var hosts: [HostName] = []
    @OptionGroup var options: ConfigurationOptions

    func run() throws {
        let directory = try options.issuerDirectory()
        let key = try options.otherMember(node)
        let withdrawn: [HostName] = try directory.changeGrants { grants in
            let known = grants[key].allowed + grants[key].pending + grants[key].withdrawn
            let unknown = hosts.filter { !known.contains($0) }
            guard unknown.isEmpty, !known.isEmpty else {
                throw CommandFailure(
                    .usage,
                    "nothing was withdrawn, because \(node) neither has nor requests \(unknown.isEmpty ? "any name" : unknown.listed); see `edgenode tls grants`"
                )
            }
            let chosen = hosts.isEmpty ? known : hosts
            grants[key].withdraw(chosen)
            return chosen
        }
        Terminal.show("withdrew \(withdrawn.listed) from \(key)")
        Terminal.show("certificates that were already issued stay valid until they expire")
    }
}

private func parseHost(_ text: String) throws -> HostName {
    guard let host = HostName(text) else {
        throw ValidationError("expected a host name or IP address without a scheme, port or wildcard")
    }
    return host
}

extension ConfigurationOptions {
    /// Returns the directory of the CA, and continues as its owner.
    fileprivate func issuerDirectory() throws -> TLSDirectory {
        let configuration = try load().configuration
        try DataDirectory(configuration.node.dataDirectory).enter()
        guard configuration.tlsDirectory.isIssuer else {
            throw CommandFailure(
                .noInput, "this node has no CA; run the command on the node where `edgenode tls init` was run"
            )
        }
        return configuration.tlsDirectory
    }

    /// Parses the key of a node, which need not be a member yet.
    fileprivate func otherMember(_ text: String) throws -> NodeID {
        guard let key = try? NodeID(parsing: text) else {
            throw CommandFailure(
                .usage,
                "specify the member by its full key, because any member can choose any name; `edgenode key` prints it there"
            )
        }
        guard try key != DataDirectory(loadForRunningNode().node.dataDirectory).loadOrCreateKey().id else {
            throw CommandFailure(
                .usage, "\(text) is this node, which needs no grants; set its names in tls.names")
        }
        return key
    }
}
