import Access
import FleetModel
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
        let quoted = StringLiteral.quoted
        func list(_ items: [String]) -> String { "[\(items.map(quoted).joined(separator: ", "))]" }
        let push = "push = " + list(["token:" + deployer.name])
        var tables = ["# Written by `edgenode setup`. You can edit this file."]
        if let listen { tables.append("[node]\nlisten = \(list([listen]))") }
        if !names.isEmpty { tables.append("[tls]\nnames = \(list(names))") }
        tables.append(
            """
            [[registry.hosted]]
            name = \(quoted(registry))
            \(push)
            delete = ["role:admin"]
            #pull = ["anyone"]
            """)
        if !modules.isEmpty {
            tables.append("[[go.hosted]]\nmodules = \(list(modules))\n\(push)\npull = [\"role:admin\"]")
        }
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
        for token in [deployer, admin] {
            tables.append(
                """
                [[access.token]]
                name = \(quoted(token.name))
                role = "\(token.role.name)"
                sha256 = "\("\(token.digest)".suffix(64))"
                """)
        }
        return tables.joined(separator: "\n\n") + "\n"
    }
}
