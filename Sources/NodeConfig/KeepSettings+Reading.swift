import FeatureSettings

extension KeepSettings: KeyedSection {
    static let tableName = "keep"

    static var keys: [SectionKey<Self>] {
        [
            SectionKey("images", \.sources, .sources, on: .reload),
            SectionKey("kubernetes", \.watchesKubernetes, .flag, on: .reload),
            SectionKey("containerd_config", \.containerdConfig, .path, on: .reload),
            SectionKey("after_last_use", \.retention, .anyDuration, on: .reload),
            SectionKey("interval", \.interval, .duration(.milliseconds(100)...Duration.decade), on: .reload),
            SectionKey("api_server", \.kubernetes.server, .string, on: .reload),
            SectionKey("token_file", \.kubernetes.tokenFile, on: .reload) {
                $0.read($1, .path, or: nil) ?? $2
            },
            SectionKey("ca_file", \.kubernetes.caFile, on: .reload) { $0.read($1, .path, or: nil) ?? $2 },
        ]
    }

    init(_ section: SectionReader, environment: [String: String]) {
        self.init()
        read(section)
        guard watchesKubernetes else {
            if containerdConfig != nil {
                section.warn("containerd_config", "has no effect without keep.kubernetes = true")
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
