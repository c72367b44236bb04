import FleetModel
import HTTPFront
import OCI

/// What a client says about itself in the query of a request for its settings. Any device can send such a query, so
/// every field is shortened and made printable.
struct ClientContact: Sendable {
    /// The code of a client whose dockerd has yet to be restarted. `ask-node.sh` sends it.
    static let restartPending = "restart_pending"
    /// In bytes.
    private static let reasonLimit = 240

    let id: String?
    let name: String?
    let platform: String?
    let refreshes: Bool?
    /// Nil for the script of release 0.5.0, and for a request that no script has sent.
    let scriptVersion: Int?
    /// `ok`, or the reason why the client could not apply its settings.
    let applied: String?
    /// The kind of the failure in `applied`, if this release knows it.
    let code: String?
    /// Whether the client has asked for particular registries.
    let choosesRegistries: Bool

    init(query: String?) {
        let fields = QueryFields(query, isForm: true)
        func text(_ name: String, limit: Int) -> String? {
            let bytes = (fields.values(name).first ?? "").utf8.prefix(limit)
            return bytes.isEmpty
                ? nil : String(String(decoding: bytes, as: UTF8.self).printableASCII.prefix(limit))
        }
        let name = text("name", limit: 40)
        self.name = name
        // Machines that were installed from one disk image often share their machine ID.
        id = text("client", limit: 64).map { "\($0) \(name ?? "")" }
        platform = text("platform", limit: 32).flatMap { Platform(parsing: $0) }.flatMap(ClientPlatforms.name)
        refreshes = text("refresh", limit: 3).map { $0 == "yes" }
        scriptVersion = text("script", limit: 4).flatMap { Int($0) }
        let result = text("applied", limit: 2048)
        applied = result?.shortened(toBytes: Self.reasonLimit)
        let stated =
            scriptVersion == nil ? result.flatMap(Self.code(ofEarlierScript:)) : text("code", limit: 32)
        code = stated == Self.restartPending ? stated : nil
        choosesRegistries = !fields.values("registry").isEmpty
    }

    /// The script of release 0.5.0 sends only a message, so this function has to inspect it. Its check reports a pending
    /// restart as a pull that has bypassed the node.
    private static func code(ofEarlierScript message: String) -> String? {
        if message.contains("only after a restart of dockerd") { return restartPending }
        let hasBypassedNode = message.contains("x509") || message.contains("it went to the registry itself")
        return hasBypassedNode && message.contains("Restart dockerd when") ? restartPending : nil
    }

    /// Whether the request comes from a running script, not from a mere download of one.
    var isFromScript: Bool { id != nil || name != nil || refreshes != nil || applied != nil }
}
