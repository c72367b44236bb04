import FoundationEssentials
import NodeConfig
import NodeTrust
import ProxyFront
import Support
import Upstream

/// The environment variables that make the go command fetch modules from nodes (https://go.dev/ref/mod,
/// "Environment variables").
package struct ClientSettings: Sendable {
    package enum Form: String, Sendable, CaseIterable {
        /// `export NAME='value'` lines.
        case shell
        /// One `go env -w` command.
        case goEnv = "go-env"
        /// Options for a container build.
        case buildArguments = "build-args"
    }

    /// Names and values, in the order in which they are shown.
    package private(set) var variables: [(name: String, value: String)] = []
    /// Further notes for the user.
    package private(set) var notes: [String] = []
    /// The nodes' origins, excluding public proxies that are listed as fallbacks.
    package private(set) var own: [UpstreamOrigin]
    let hasPrivateModules: Bool

    /// - Parameter bases: the nodes' URLs. The go command tries the next one after any error.
    package init(_ metadata: ClientSetupInfo, nodes bases: [String]) {
        var bases = bases.map { base in String(base.reversed().drop { $0 == "/" }.reversed()) }
        hasPrivateModules = !metadata.privateModules.isEmpty
        for base in bases where hasPrivateModules && Self.isPublicProxy(base) {
            notes.append("\(base) is left out, because go would ask it for your private modules")
            bases.removeAll { $0 == base }
        }
        variables.append(("GOPROXY", bases.isEmpty ? "direct" : bases.joined(separator: "|")))

        let globs = metadata.privateModules.filter { !$0.hasPrefix("re:") }
        for expression in metadata.privateModules where expression.hasPrefix("re:") {
            notes.append(
                "go does not support regular expressions: add the modules that match \(expression) to GONOSUMDB by hand"
            )
        }
        // GOPRIVATE would make private modules bypass the node, so GONOPROXY and GONOSUMDB are set
        // separately.
        variables.append(("GOPRIVATE", ""))
        variables.append(("GONOPROXY", "none"))
        variables.append(("GONOSUMDB", globs.joined(separator: ",")))

        if let first = metadata.sumDatabases.first {
            variables.append(
                ("GOSUMDB", first.key == SumDBSettings.public.key ? SumDBSettings.public.name : first.key))
            for other in metadata.sumDatabases.dropFirst() {
                notes.append(
                    "go uses only one checksum database; the node also verifies against \(other.name)")
            }
        } else {
            variables.append(("GOSUMDB", "off"))
            notes.append("without a checksum database, go cannot download other Go toolchains")
        }
        own = bases.filter { !Self.isPublicProxy($0) }.compactMap { try? UpstreamURL(parsing: $0).origin }
        for node in own where node.scheme == .https {
            // Since release 1.24, go includes the port in the netrc lookup.
            notes.append(
                "if \(node) requires credentials, add them to ~/.netrc: machine \(node.authority) login NAME password PASSWORD"
                    + (node.authority == node.host ? "" : " (before go 1.24: machine \(node.host) ...)"))
        }
    }

    /// Whether an entry of `GOPROXY` is a well-known public proxy. go allows an entry without a scheme.
    package static func isPublicProxy(_ entry: String) -> Bool {
        let address = entry.firstRange(of: "://").map { entry[$0.upperBound...] } ?? entry[...]
        let authority = address.prefix { $0 != "/" }.split(separator: "@").last ?? ""
        return ModuleUpstreams.publicHosts.contains(authority.prefix { $0 != ":" }.lowercased())
    }

    /// Makes go bypass a proxy of the client's environment for the nodes. go does not store that setting, so the
    /// permanent form only gets a note.
    package mutating func check(_ environment: [String: String], form: Form = .goEnv) {
        let proxies = SystemProxies(environment, exceptions: []).proxies
        let proxied = own.filter { node in proxies.contains { $0.serves(node) } }
        guard form == .goEnv || proxied.isEmpty else {
            let present = [environment["NO_PROXY"], environment["no_proxy"]].compactMap(\.self).filter {
                !$0.isEmpty
            }.prefix(1)
            return variables.append(("NO_PROXY", (present + proxied.map(\.host)).joined(separator: ",")))
        }
        for node in proxied {
            notes.append(
                "go would reach \(node) through the proxy set in the environment: add \(node.host) to NO_PROXY"
            )
        }
    }

    /// Returns the settings with another server as the only proxy.
    func using(_ proxy: UpstreamOrigin) -> ClientSettings {
        var settings = self
        settings.variables = variables.map { $0.name == "GOPROXY" ? (name: $0.name, value: "\(proxy)") : $0 }
        settings.own = [proxy]
        return settings
    }

    /// go's own values of the variables that the node's settings replace.
    static let defaults = [("GOPROXY", standardProxies), ("GOSUMDB", "sum.golang.org")]
    package static let standardProxies = "https://proxy.golang.org,direct"
    static let directNote = "go still fetches your other private modules without the node: GONOPROXY="

    package func value(of name: String) -> String { variables.first { $0.name == name }?.value ?? "" }

    /// Keeps the settings of the user's private modules that the node does not serve. Without them, go would
    /// send their names to the node's upstreams and to the checksum database.
    /// - Parameter environment: the user's variables, which also locate the file that `go env -w` writes.
    package mutating func keep(_ environment: [String: String]) {
        let present = environment.filter { !$0.value.isEmpty }
        let folder = present["XDG_CONFIG_HOME"] ?? present["HOME"].map { $0 + "/.config" }
        let path = present["GOENV"] ?? folder.map { $0 + "/go/env" }
        let file = path.flatMap { $0 == "off" ? nil : FileManager.default.contents(atPath: $0) } ?? Data()
        var saved: [String: String] = [:]
        for line in file.split(separator: UInt8(ascii: "\n")) {
            let parts = line.split(separator: UInt8(ascii: "="), maxSplits: 1).map {
                String(decoding: $0, as: UTF8.self)
            }
            if parts.count == 2 { saved[parts[0]] = parts[1] }
        }
        let user = present.merging(saved) { variable, _ in variable }
        for (name, standard) in Self.defaults
        where ![standard, value(of: name)].contains(user[name] ?? standard) {
            notes.append("this replaces your existing \(name)")
        }
        let served = value(of: "GONOSUMDB").split(separator: ",")
        for index in variables.indices
        where ["GOPRIVATE", "GONOPROXY", "GONOSUMDB"].contains(variables[index].name) {
            let name = variables[index].name
            let kept = (user[name] ?? user["GOPRIVATE"] ?? "").split(separator: ",").filter { pattern in
                pattern != "none" && !served.contains { "\(pattern)/".utf8.starts(with: "\($0)/".utf8) }
            }
            guard !kept.isEmpty else { continue }
            variables[index].value = ((name == "GONOSUMDB" ? served : []) + kept).joined(separator: ",")
            if name == "GONOPROXY" { notes.append(Self.directNote + variables[index].value) }
        }
    }

    package func text(_ form: Form) -> String {
        switch form {
        case .shell:
            variables.map { "export \($0.name)=\(ShellText.quoted($0.value))" }.joined(separator: "\n")
        case .goEnv:
            "go env -w "
                + variables.map { ShellText.everywhere("\($0.name)=\($0.value)") }.joined(separator: " ")
        case .buildArguments: buildArguments
        }
    }
}

extension NodeConfiguration {
    /// Returns the node's client URL, as far as it can be derived from the configuration.
    /// - Parameter hostName: this machine's name, for a node that listens on every address.
    package func frontURL(hostName: String) -> String {
        let address = node.listen.first ?? .standard
        let host = ["0.0.0.0", "::"].contains(address.host) ? hostName : address.host
        return "\(refusesHTTP ? "https" : "http")://\(ListenAddress(trusted: host, port: address.port))"
    }
}
