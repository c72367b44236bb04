import Access
import FleetModel
import NodeTrust
import Support
import Upstream

/// The contents of conf.d/setup.toml.
struct SetupSettings {
    let registry: String
    let deployer: AccessToken
    let admin: AccessToken
    var listen: String?
    var names: [String] = []
    var modules: [String] = []
    var restrictsStatus = true
    var restrictsAnonymous = true
    var siteScope: SiteScope.Mode?

    /// Returns the domain directly above a host, which is narrower than the registrable one: a cloud provider's
    /// host name must not hide that provider's public modules.
    static func moduleDomain(of host: String) -> String? {
        guard RegistrableDomain.of(host) != nil else { return nil }
        let parent = String(host.drop { $0 != "." }.dropFirst())
        return (RegistrableDomain.of(parent) == nil ? host : parent).lowercased()
    }

    var text: String {
        var tables = ["# Written by `edgenode setup`. You can edit this file."]
        if let listen { tables.append("[node]\nlisten = \(Self.list([listen]))") }
        if !names.isEmpty { tables.append("[tls]\nnames = \(Self.list(names))") }
        tables.append(Self.table(ofRegistry: registry, user: deployer.name))
        if !modules.isEmpty { tables.append(Self.table(ofModules: modules, user: deployer.name)) }
        var access = ["[access]"]
        if restrictsStatus {
            access += ["# The web pages, the status and the metrics need a login.", "status = \"viewer\""]
        }
        if restrictsAnonymous {
            access += ["# Clients in other networks need a login.", "anonymous_networks = [\"private\"]"]
        }
        access += [
            "# With \"rollouts\", a site may pull only the hosted content of its own rollouts.",
            siteScope.map { "site_scope = \"\($0.rawValue)\"" } ?? "#site_scope = \"rollouts\"",
        ]
        tables.append(access.joined(separator: "\n"))
        tables += [deployer, admin].map { Self.table(of: $0) }
        return tables.joined(separator: "\n\n") + "\n"
    }

    static func table(ofRegistry name: String, user: String) -> String {
        """
        [[registry.hosted]]
        name = \(StringLiteral.quoted(name))
        push = \(list(["token:" + user]))
        delete = ["role:admin"]
        #pull = ["anyone"]
        """
    }

    static func table(ofModules modules: [String], user: String) -> String {
        """
        [[go.hosted]]
        modules = \(list(modules))
        push = \(list(["token:" + user]))
        pull = ["role:admin"]
        """
    }

    static func table(of token: AccessToken) -> String {
        """
        [[access.token]]
        name = \(StringLiteral.quoted(token.name))
        role = "\(token.role.name)"
        sha256 = "\(hash(of: token))"
        """
    }

    static func hash(of token: AccessToken) -> String { String("\(token.digest)".suffix(64)) }

    private static func list(_ items: [String]) -> String {
        "[\(items.map(StringLiteral.quoted).joined(separator: ", "))]"
    }
}
