import OCI
import Support
import Upstream

/// The script that a client at an enrolled site stores and runs from a timer. It contains the clients' files as
/// templates, which `refresh.sh` fills in with the registries and nodes of the `RefreshData`.
struct RefreshScript {
    private static let functions = ScriptFiles.text(
        of: ContainerClient.allCases.map(\.scriptFile) + ["refresh.sh"])
    /// The files are generated for these names, which are then replaced with the placeholders of `refresh.sh`.
    private static let registry = "registry.invalid:1"
    private static let server = "server.invalid"
    private static let node = UpstreamOrigin(scheme: .https, host: "node.invalid")

    /// The settings for one registry with each scheme, and for none.
    private let secure: MirrorSettings
    private let plain: MirrorSettings
    private let empty: MirrorSettings

    /// - Parameter settings: those that point the clients at the relay.
    init(_ settings: MirrorSettings) {
        func template(_ scheme: UpstreamOrigin.Scheme?) -> MirrorSettings {
            var template = settings
            template.directNodes = [Self.node]
            template.registries = []
            if let scheme, let name = try? RegistryHost(Self.registry) {
                template.registries = [
                    .init(name: name, server: UpstreamOrigin(scheme: scheme, host: Self.server))
                ]
            }
            return template
        }
        secure = template(.https)
        plain = template(.http)
        empty = template(nil)
    }

    var text: String {
        let authority = ShellText.argument(secure.caFile ?? "")
        let mayExtend = secure.site?.sharesAuthority == false
        return """
            # Refreshes the client settings of edgenode. The client script wrote this file.
            replace='' nodes=''
            \(Self.functions)site_ca_file=\(authority) ca=\(authority) may_extend_ca=\(mayExtend ? "yes" : "''")
            may_scan=\(secure.scansNetwork ? "yes" : "''")
            \(ClientScript.publicProxiesVariable)
            update_clients() {
            \(ContainerClient.allCases.flatMap(commands).joined(separator: "\n"))
            }
            refresh

            """
    }

    private func commands(for client: ContainerClient) -> [String] {
        let check = secure.check(for: client)?.replacing(Self.registry, with: "$registry_names")
        var lines = ["if uses_relay \(client.rawValue) && \(check ?? ":"); then"]
        // Only an IPv6 address of a node makes this fail.
        let files = [secure, plain, empty].map { (try? $0.files(for: client)) ?? [] }
        for (file, plainFile) in zip(files[0], files[1]) {
            let common = files[2].first { $0.path == file.path }
            lines += commands(installing: file, plain: plainFile, common: common, for: client)
        }
        for place in secure.authorityPlaces(for: client) {
            let command = "authority \(ShellText.argument(place.source)) \"\(place.path)\""
            let forNode = command.replacing(Self.node.authority, with: "$address")
            lines.append(forNode == command ? command : "for address in $site_nodes; do \(forNode); done")
        }
        return lines + ["finish_refresh \(client.rawValue)", "fi"]
    }

    /// - Parameter common: the file without any registry, or nil if each registry has a file of its own.
    private func commands(
        installing file: ClientFile, plain: ClientFile, common: ClientFile?, for client: ContainerClient
    ) -> [String] {
        func command(_ path: String, _ text: String) -> String {
            secure.command(installing: file, for: client).replacing(
                file.arguments, with: "\(path) \"$(\(text))\"")
        }
        guard let common else {
            let path = "\"$(fill \"$1\" \(Self.word(file.path)))\""
            let trust = client == .docker ? ["trust_registry_ca \"${1#* }\" \"$registry_ca\""] : []
            let put = command(path, "fill \"$1\" \(Self.word(file.text)) \(Self.word(plain.text))")
            return ["put_registry() {"] + trust + [put, "}", "each_registry put_registry"]
        }
        let path = ShellText.argument(file.path)
        guard file != common else { return [command(path, "fill_nodes \(Self.word(file.text))")] }
        // A registry's section is the text that it adds to the file.
        let shared = [file, plain].map { zip($0.text.utf8, common.text.utf8).prefix { $0 == $1 }.count }
        let start = min(shared[0], shared[1])
        let tail = common.text.utf8.dropFirst(start)
        let sections = [file, plain].map { $0.text.utf8.dropFirst(start).dropLast(tail.count) }
        let parts = ([common.text.utf8.prefix(start)] + sections + [tail]).map {
            Self.word(String(decoding: $0, as: UTF8.self))
        }
        return [command(path, "fill_file " + parts.joined(separator: " "))]
    }

    /// Returns a template as a shell word.
    private static func word(_ text: String) -> String {
        let placeholders = [
            (registry, "@REGISTRY@"), (registry.replacing(":", with: "_"), "@SEGMENT@"), (server, "@SERVER@"),
            (node.description, "@NODES@"),
        ]
        return ShellText.quoted(placeholders.reduce(text) { $0.replacing($1.0, with: $1.1) })
    }
}
