import ProxyFront
import Support

// Sets the go command's variables on a machine without edgenode. `ClientSettings.keep` does the same on a
// machine with it.

extension ClientScript {
    /// Creates a script that sets the variables in the shell that evaluates it, or permanently for the user's
    /// go command. The user's own private modules keep their settings, unless the node serves them.
    package init(_ settings: ClientSettings, form: ClientSettings.Form) {
        guard form != .buildArguments else {
            text = settings.text(form)
            return
        }
        let warnings = ClientSettings.defaults.map { name, standard in
            "edgenode_warn \(name) \"${\(name)-}\" \(ShellText.quoted(standard)) \(ShellText.quoted(settings.value(of: name)))"
        }
        let script = """
            \(ScriptFiles.text(of: ["go.sh"]))
            \(warnings.joined(separator: "\n"))
            edgenode_save \(form.rawValue) \(ShellText.quoted(settings.value(of: "GONOSUMDB")))
            \(settings.text(form))
            \(settings.own.map { "edgenode_bypass \(ShellText.argument($0.host))" }.joined(separator: "\n"))
            edgenode_restore \(ShellText.quoted(ClientSettings.directNote))
            unset -f edgenode_restore

            """
        text =
            (form == .shell ? script : "(\nset -e\n\(script))\n")
            + settings.notes.map(ShellText.comment).joined()
    }

    /// The assignment that `without_public_proxies` in site-go.sh needs.
    static let publicProxiesVariable =
        "public_proxies=" + ShellText.quoted(ModuleUpstreams.publicHosts.sorted().joined(separator: " "))

    /// Returns the call of the shell function that stores the settings for all users.
    /// - Parameter fallsBack: whether go may fetch a module elsewhere if the nodes do not serve it.
    static func configuringAllUsers(_ settings: ClientSettings, fallsBack: Bool) -> String {
        var earlier = ""
        if fallsBack {
            earlier = settings.hasPrivateModules ? "|direct" : "|" + ClientSettings.standardProxies
        }
        let file = [
            "GOPROXY=" + TerminalText.line(settings.value(of: "GOPROXY")) + earlier,
            "GONOSUMDB=" + TerminalText.line(settings.value(of: "GONOSUMDB")),
            "GOSUMDB=" + TerminalText.line(settings.value(of: "GOSUMDB")),
        ]
        let fallback = !fallsBack ? "none" : settings.hasPrivateModules ? "private" : "all"
        let arguments = [
            ClientScript(settings, form: .goEnv).text, file.joined(separator: "\n"), fallback,
        ]
        return
            "\(publicProxiesVariable)\nconfigure_go \(arguments.map { ShellText.quoted($0) }.joined(separator: " "))\n"
    }
}
