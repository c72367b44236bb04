import Certificates
import FleetModel
import NodeTrust
import Support
import Upstream

/// The body of `POST /api/v1/sites`: an operator's change to the inventory (docs/fleet/reference/http.md).
package struct SiteChange: Codable, Sendable {
    package enum Action: String, Codable, Sendable {
        case add, imaging, set, token, replace, remove, adopt, revoke
        // These are actions rather than options, which an earlier release would ignore.
        case clientToken = "client-token"
        case removeClient = "remove-client"
        /// Makes sites refuse the client tokens, logins and certificates that release 0.6.0 derives from their secrets.
        case secureClients = "secure-clients"
        /// Ends the logins that the site's nodes, or only `node`, have signed.
        case revokeSigner = "revoke-signer"
    }

    package var action: Action
    /// A site's name; a pattern for `imaging`, `adopt` and `secureClients`; a token's ID for `revoke`.
    package var name: String
    /// The name or key of the only node to replace or remove.
    package var node: String?
    package var labels: [String]?
    package var removeLabels: [String]?
    package var certificateNames: [String]?
    package var removeCertificateNames: [String]?
    /// Only for `set`.
    package var ca: SiteAuthority.Kind?
    /// An empty string clears the time zone.
    package var timeZone: String?
    /// An empty string restores the default.
    package var parent: String?
    /// `all`, `rollouts`, or `default` for the head office's `access.site_scope`.
    package var scope: String?
    package var allow: [String]?
    package var removeAllow: [String]?
    package var validSeconds: Int64?
    package var singleUse: Bool?
    /// The secret of the token to issue, in place of a random one.
    package var tokenSecret: String?
    /// For `add` and `imaging`: applies the settings to an existing site or imaging token, and issues no random token.
    package var ifMissing: Bool?
    /// For `remove` and `set`: accepts that something to remove is already absent.
    package var ifExists: Bool?
    /// For `clientToken`: the `host:port` at which client nodes reach the site's nodes, in place of the reported ones.
    package var addresses: [String]?
    /// For `revoke` of a client token: the token's site, in case the site list has lost its record.
    package var site: String?
    /// For `revoke` of a client token: removes the client nodes that have joined with it.
    package var withNodes: Bool?

    package init(_ action: Action, _ name: String) { (self.action, self.name) = (action, name) }

    /// The names of the inventory's fields that this change sets or unsets (Sources/Fleet/state-formats.md).
    var fieldNames: [String] {
        let labels = (labels ?? []) + (removeLabels ?? [])
        let hosts = (certificateNames ?? []) + (removeCertificateNames ?? [])
        let patterns = (allow ?? []) + (removeAllow ?? [])
        var names = labels.map { label in "site.label.\(label.prefix { $0 != "=" })" }
        names += hosts.compactMap { HostName($0) }.map { "site.certificate-name.\($0)" }
        names += patterns.map { "scope.allow.\($0)" }
        if timeZone != nil { names.append("site.time-zone") }
        if parent != nil { names.append("site.parent") }
        if scope != nil { names.append("scope.mode") }
        return names
    }

    /// Returns `settings` with this change applied. A label replaces earlier ones that have its key.
    func applied(to settings: Inventory.Settings) throws(CommandFailure) -> Inventory.Settings {
        func key(_ label: String) -> String { String(label.prefix { $0 != "=" }) }
        var next = settings
        for label in removeLabels ?? [] {
            if !settings.labels.contains(where: { [$0, key($0)].contains(label) }) {
                try acceptAbsence("\(name) has no label \(QuotedText(label))")
            }
            next.labels.removeAll { [$0, key($0)].contains(label) }
        }
        let added = Set(labels ?? [])
        next.labels = added.union(next.labels.filter { !added.map(key).contains(key($0)) }).sorted()
        guard next.labels.count <= SiteIdentity.labelLimit, added.allSatisfy(SiteIdentity.isLabel) else {
            throw CommandFailure(
                .usage,
                "a site has at most \(SiteIdentity.labelLimit) labels of up to 63 characters, such as region=north"
            )
        }
        let removed = try Self.hosts(removeCertificateNames)
        if let absent = removed.subtracting(settings.certificateNames).min() {
            try acceptAbsence("\(name) has no certificate name \(absent)")
        }
        next.certificateNames = try Self.hosts(certificateNames).union(next.certificateNames).subtracting(
            removed
        ).sorted()
        guard next.certificateNames.count <= Inventory.Settings.certificateNameLimit else {
            throw CommandFailure(
                .usage, "a site has at most \(Inventory.Settings.certificateNameLimit) certificate names")
        }
        if let timeZone { next.timeZone = timeZone.isEmpty ? nil : timeZone }
        if let parent { next.parent = parent.isEmpty ? nil : try Self.origin(parent) }
        return next
    }

    /// Returns how long the token to issue is valid, in seconds.
    func tokenLifetime() throws(CommandFailure) -> Int64 {
        let day: Int64 = 86_400
        let seconds = validSeconds ?? 7 * day
        guard (1...730 * day).contains(seconds) else {
            throw CommandFailure(.usage, "a token must be valid for between 1s and 730d")
        }
        return seconds
    }

    /// Throws unless `ifExists` is set.
    /// - Parameter problem: says that something to remove is absent.
    func acceptAbsence(_ problem: String) throws(CommandFailure) {
        if ifExists != true { throw CommandFailure(.usage, "\(problem); to accept that, add --if-exists") }
    }

    /// Blocks.
    func checkTimeZone() throws(CommandFailure) {
        guard let timeZone, !timeZone.isEmpty else { return }
        let isName =
            timeZone.utf8.count <= 63 && timeZone.first?.isUppercase == true
            && timeZone.utf8.allSatisfy { ASCII.isAlphanumeric($0) || "/_+-".utf8.contains($0) }
        guard isName,
            (try? StateFile("/usr/share/zoneinfo/" + timeZone).read())?.starts(with: "TZif".utf8) == true
        else {
            throw CommandFailure(
                .usage,
                "unknown time zone \(QuotedText(timeZone)); use a name such as Europe/Oslo from the package tzdata"
            )
        }
    }

    private static func hosts(_ names: [String]?) throws(CommandFailure) -> Set<String> {
        var hosts = Set<String>()
        for name in names ?? [] {
            guard let host = HostName(name) else {
                throw CommandFailure(
                    .usage, "invalid certificate name \(QuotedText(name)); use a DNS name or an IP address")
            }
            hosts.insert("\(host)")
        }
        return hosts
    }

    private static func origin(_ text: String) throws(CommandFailure) -> String {
        guard text.utf8.count <= 300, text.split(separator: "/").count == 2,
            let origin = try? UpstreamURL(parsing: text).origin, origin.scheme == .https
        else {
            throw CommandFailure(
                .usage, "the parent must be an https URL without a path, such as https://hq.corp.example:4890"
            )
        }
        return "\(origin)"
    }
}
