import Gossip
import NodeConfig
import NodeEnvironment
import Support
import Upstream
import Webhooks

/// The `[[webhook]]` tables.
struct WebhookSettings: AddedSection, RebuiltSection {
    static let tableName = "webhook"
    static let position = SectionPosition.content
    static let isList = true

    var endpoints: [WebhookEndpoint] = []

    init() {}

    init(
        reading reader: ConfigurationReader, after earlier: NodeConfiguration, environment _: [String: String]
    ) {
        endpoints = WebhookEndpoint.read(reader.list(Self.self), registry: earlier.registry)
    }

    func provide(_ values: inout ProvidedValues) {
        values.secrets += endpoints.map {
            SectionSecret(name: $0.name, key: "webhook.secret_file", file: $0.secretFile, parse: Self.secret)
        }
    }

    private static func secret(_ text: String) throws(InvalidSetting) -> any Sendable {
        do throws(WebhookSecret.Invalid) { return try WebhookSecret(parsing: text) } catch {
            throw InvalidSetting(
                "\(error); generate a secret with: echo whsec_$(head -c 32 /dev/urandom | base64)")
        }
    }
}

extension NodeSecrets {
    /// The signing secrets of the `[[webhook]]` tables, by name.
    package var webhooks: [String: WebhookSecret] { added.compactMapValues { $0 as? WebhookSecret } }
}

extension WebhookEndpoint {
    fileprivate static func read(_ sections: [SectionReader]?, registry: RegistrySettings)
        -> [WebhookEndpoint]
    {
        var endpoints: [WebhookEndpoint] = []
        for section in sections ?? [] {
            let name = section.read("name", .string, or: "")
            if !MemberRecord.isName(name) {
                section.refuse("name", "must be 1 to 63 letters, digits, dots and dashes, such as \"deploy\"")
            } else if endpoints.contains(where: { $0.name == name }) {
                section.refuse("name", "\"\(name)\" is listed twice; each [[webhook]] needs a unique name")
            }
            let url = section.read("url", .secretURL, or: nil)
            if !section.has("url") {
                section.refuse("url", "is missing; set the URL that receives the events")
            }
            let secretFile = section.read("secret_file", .string, or: "")
            if !secretFile.hasPrefix("/") {
                section.refuse(
                    "secret_file", "must be the absolute path of a file that contains the signing secret")
            }
            // Without a URL, an error has been reported and the configuration is not used.
            var endpoint = WebhookEndpoint(name: name, url: url ?? .goProxy, secretFile: secretFile)
            endpoint.readFilters(section, registry: registry)
            endpoint.timeout = section.read(
                "timeout", .duration(.milliseconds(10)...Duration.seconds(300)), or: endpoint.timeout)
            endpoint.maxQueued = section.read("max_queued", .integer(1...1_000_000), or: endpoint.maxQueued)
            endpoint.alarmAfter = section.read("alarm_after", .anyDuration, or: endpoint.alarmAfter)
            section.finish()
            endpoints.append(endpoint)
        }
        return endpoints
    }

    private mutating func readFilters(_ section: SectionReader, registry: RegistrySettings) {
        let emptyList = "must not be empty; remove the key instead"
        events = section.read(
            "events", SettingKind<WebhookEndpoint.EventKind>.choice.list(orNone: emptyList), or: events)
        let pattern = SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> PathPattern in
            do throws(PatternSyntaxError) { return try PathPattern(text) } catch {
                throw InvalidSetting("\(error)")
            }
        }
        repositories = section.read("repositories", pattern.list(orNone: emptyList), or: [])
        modules = section.read("modules", pattern.list(orNone: emptyList), or: [])
        for pattern in repositories where !pattern.isExpression {
            let segments = pattern.text.split(separator: "/")
            let host = try? PathPattern(String(segments.first ?? ""))
            if segments.dropFirst().contains(where: { $0.contains(":") || $0.contains("@") }) {
                section.refuse(
                    "repositories", "\"\(pattern.text)\" matches nothing: remove the tag or digest")
            } else if !registry.hosted.contains(where: { host?.matches($0.host.text) == true }) {
                section.warn(
                    "repositories",
                    "\"\(pattern.text)\" matches nothing: it must start with the name of a [[registry.hosted]]"
                )
            }
        }
        for pattern in modules.map(\.text) {
            guard let complaint = PatternChecks.complaint(ofModules: pattern) else { continue }
            section.refuse("modules", "\"\(pattern)\" matches nothing: \(complaint)")
        }
    }
}

extension SettingKind where Value == UpstreamURL? {
    /// An http or https URL that may contain a secret, so errors do not quote it.
    fileprivate static var secretURL: SettingKind {
        SettingKind<String>.string.map {
            (text: String) throws(InvalidSetting) -> UpstreamURL? in
            do throws(UpstreamURLError) { return try UpstreamURL(parsing: text) } catch {
                if case .credentials = error {
                    throw InvalidSetting(
                        "must not contain a user name or password; have the endpoint verify the signature, or put a token into the query"
                    )
                }
                throw InvalidSetting(
                    "must be an https:// or http:// URL with a valid host and port, in ASCII and without spaces"
                )
            }
        }
    }
}
