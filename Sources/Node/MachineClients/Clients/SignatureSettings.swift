import OCI
import Support
import Upstream
import Workloads

/// The signatures that podman requires (containers-policy.json(5)), and where it finds them
/// (containers-registries.d(5)).
///
/// The policy applies to an image's own name, but podman looks up the signatures under the mirror's name, and does not
/// fall back to the registry if it finds none.
struct SignatureSettings: Codable {
    private struct Policy: Decodable {
        struct Requirement: Decodable { let type: String }

        let `default`: [Requirement]?
        let transports: [String: [String: [Requirement]]]?
    }

    private struct Requirements: Codable {
        let file: String
        /// The types of the requirements of each scope. The empty scope is the default.
        let types: [String: [String]]
    }

    private var policies: [Requirements] = []
    /// The file that gives each scope a signature server.
    private var lookasides: [String: String] = [:]
    /// Whether each scope has its signatures in the registry. The empty scope is the default.
    private var attachments: [String: Bool] = [:]

    mutating func addPolicy(_ bytes: [UInt8], at path: String) throws(SettingsError) {
        guard let policy = try? JSONCoding.decode(Policy.self, from: bytes) else {
            throw SettingsError(path, "is not a valid signature policy")
        }
        var scopes = policy.transports?["docker"] ?? [:]
        scopes[""] = scopes[""] ?? policy.default
        policies.append(Requirements(file: path, types: scopes.mapValues { $0.map(\.type) }))
    }

    mutating func removePolicies() { policies = [] }

    mutating func removeLocations() {
        lookasides = [:]
        attachments = [:]
    }

    /// Adds a file of `registries.d`.
    mutating func addLocations(_ text: String, at path: String) throws(SettingsError) {
        let root = try YAMLNode.root(of: text, in: path)
        let defaults = root?[merged: "default-docker"].map { [(key: "", value: $0)] } ?? []
        for (scope, settings) in defaults + (root?[merged: "docker"]?.mergedEntries ?? []) {
            if let value = settings[merged: "use-sigstore-attachments"]?.scalar {
                attachments[scope] = ["true", "yes", "on", "y"].contains(value.lowercased())
            }
            let hasServer = ["lookaside", "sigstore"].contains {
                settings[merged: $0]?.scalar?.isEmpty == false
            }
            // Distributions ship a default that points to an empty directory.
            if hasServer, !scope.isEmpty { lookasides[scope] = path }
        }
    }

    /// Returns why signatures would not be found behind a mirror. A signature server's paths contain the repository's
    /// name, to which the mirror adds the registry.
    func obstacle(for registry: RegistryHost) -> String? {
        for policy in policies {
            let (file, types) = (policy.file, policy.types)
            for scope in Self.scopes(of: registry, among: types.keys) {
                let required = Self.lookUp(scope, in: types) ?? []
                let isAttached = Self.lookUp(scope, in: attachments) == true
                if required.contains("signedBy") || required.contains("sigstoreSigned") && !isAttached {
                    return "\(file) requires signatures that cannot be found through a mirror"
                }
            }
        }
        let file = Self.scopes(of: registry, among: lookasides.keys).lazy.compactMap {
            Self.lookUp($0, in: lookasides)
        }.first
        return file.map { "\($0) names a server for signatures, which cannot be used through a mirror" }
    }

    func acceptsUnsigned(_ repository: String) -> Bool {
        let required = policies.first.flatMap { Self.lookUp(repository, in: $0.types) } ?? []
        return required.allSatisfy { $0 == "insecureAcceptAnything" }
    }

    /// Returns the entries of `registries.d` that repeat the registry's settings under the mirror's name.
    func entries(for registry: RegistryHost, behind mirror: UpstreamOrigin) -> [String] {
        Self.scopes(of: registry, among: attachments.keys).flatMap { scope -> [String] in
            let name = "\(mirror.authority)/\(registry.segment)\(scope.dropFirst(registry.text.count))"
            let isAttached = Self.lookUp(scope, in: attachments) ?? false
            let isImplied = scope == registry.text && isAttached == (attachments[""] ?? false)
            // podman rejects a scope that two files define.
            guard !isImplied, attachments[name] == nil, lookasides[name] == nil else { return [] }
            return ["  \(StringLiteral.quoted(name)):", "    use-sigstore-attachments: \(isAttached)"]
        }
    }

    /// Returns the registry itself, followed by the scopes inside it.
    private static func scopes(of registry: RegistryHost, among all: some Sequence<String>) -> [String] {
        [registry.text] + all.filter { $0.hasPrefix("\(registry)/") }.sorted()
    }

    /// Returns the value of the most specific scope that contains the given one.
    private static func lookUp<Value>(_ scope: String, in values: [String: Value]) -> Value? {
        let segments = scope.split(separator: "/")
        var names = [scope]
        if segments.count > 1, let last = segments.last {
            let repository = segments.dropLast() + [last.prefix { $0 != ":" && $0 != "@" }]
            names += repository.indices.reversed().map { repository[...$0].joined(separator: "/") }
        }
        let labels = scope.prefix { $0 != ":" && $0 != "/" }.split(separator: ".")
        names += labels.indices.dropFirst().map { "*." + labels[$0...].joined(separator: ".") }
        return (names + [""]).lazy.compactMap { values[$0] }.first
    }
}
