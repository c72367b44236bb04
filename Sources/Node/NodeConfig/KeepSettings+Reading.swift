import FeatureSettings

extension KeepSettings: KeyedSection {
    package static let tableName = "keep"

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("images", \.sources, .sources, on: .reload),
            SectionKey("kubernetes", \.watchesKubernetes, .flag, on: .reload),
            SectionKey("pull_secrets", \.pullSecrets, .strings, on: .reload),
            SectionKey("reuse_credentials", \.reusesCredentials, .flag, on: .reload),
            SectionKey("after_last_use", \.retention, .anyDuration, on: .reload),
            SectionKey("interval", \.interval, .duration(.milliseconds(100)...Duration.decade), on: .reload),
            SectionKey("api_server", \.kubernetes.server, .string, on: .reload),
            SectionKey("token_file", \.kubernetes.tokenFile, on: .reload) {
                $0.read($1, .path, or: nil) ?? $2
            },
            SectionKey("ca_file", \.kubernetes.caFile, on: .reload) { $0.read($1, .path, or: nil) ?? $2 },
        ]
    }

    private static func isSecretName(_ text: String) -> Bool {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        return parts.count <= 2
            && parts.allSatisfy { part in
                (1...253).contains(part.utf8.count) && part.first != "."
                    && part.utf8.allSatisfy("abcdefghijklmnopqrstuvwxyz0123456789-.".utf8.contains)
            }
    }

    init(_ section: SectionReader, environment: [String: String]) {
        self.init()
        read(section)
        if !pullSecrets.allSatisfy(Self.isSecretName) {
            section.refuse(
                "pull_secrets",
                "each entry must name a Kubernetes Secret as NAME or NAMESPACE/NAME, in lower case")
        }
        if reusesCredentials, !isEnabled {
            section.warn("reuse_credentials", "has no effect without keep.images or keep.kubernetes = true")
            reusesCredentials = false
        }
        guard watchesKubernetes else {
            if !pullSecrets.isEmpty {
                section.warn("pull_secrets", "has no effect without keep.kubernetes = true")
                pullSecrets = []
            }
            if !kubernetes.server.isEmpty {
                section.warn("api_server", "has no effect without keep.kubernetes = true")
            }
            return
        }
        if kubernetes.server.isEmpty { kubernetes.server = Kubernetes(environment: environment).server }
        if kubernetes.server.hasSuffix("/") { kubernetes.server.removeLast() }
        if !kubernetes.server.hasPrefix("https://") {
            section.refuse(
                "api_server", "must be the https:// URL of the Kubernetes API, unless the node runs in a pod")
        }
    }
}
