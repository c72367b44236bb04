import Support
import Upstream

// The relay through which the clients at an enrolled site reach its nodes (docs/fleet/client-nodes.md).

extension MirrorSettings {
    /// The relay's port for clients. `relay.sh` has the same URL.
    static let relay = UpstreamOrigin(scheme: .https, host: "localhost", port: 4898)

    package static let relayProgram = ScriptFiles.text(of: ["relay-connection.sh"])

    /// Whether the script installs a relay on a machine that supports one. The relay needs a certificate for `localhost`,
    /// and a refresh would undo the user's choices.
    var offersRelay: Bool {
        site != nil && authority != nil && followsSite && hasAllRegistries && fallsBack
            && !writesOnlySettings && hostsFolder == Self.standardHostsFolder
            && !nodes.contains { $0.host.contains(":") }
    }

    /// Returns the commands that start the relay, set up the clients, and start the refresh timer.
    /// - Parameter commands: returns the commands for the clients. The script has two versions of them, because only the
    ///   client's machine knows whether it supports a relay.
    func withRelay<Failure>(_ commands: (MirrorSettings) throws(Failure) -> String) throws(Failure) -> String
    {
        guard offersRelay, let authority else {
            let note =
                "say 'note: these settings do not follow the site; run this again when its nodes or registries change'\n"
            return try (site == nil ? "" : note) + commands(self)
        }
        var relayed = self
        relayed.nodes = [Self.relay]
        let node = "\(nodes[0].host == "localhost" ? "127.0.0.1" : nodes[0].host):\(nodes[0].port)"
        return """
            \(ClientScript.function("print_relay", printing: Self.relayProgram))
            \(ClientScript.function("print_refresh", printing: RefreshScript(relayed).text))
            start_relay \(ShellText.argument(node)) \(ShellText.argument(authority.path))
            if [ "$relay_url" ]; then
            \(try commands(relayed))else
            \(try commands(self))fi
            finish_relay\(scansNetwork ? " scan" : "")

            """
    }
}
