/// The `[keep]` section: where the node learns which images are in use.
package struct KeepSettings: Sendable, Equatable {
    package struct Kubernetes: Sendable, Equatable {
        package var server = ""
        package var tokenFile = "/var/run/secrets/kubernetes.io/serviceaccount/token"
        package var caFile = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"

        /// The API that a pod with these environment variables reaches without DNS. Outside a pod, `server` is empty.
        package init(environment: [String: String] = [:]) {
            guard let host = environment["KUBERNETES_SERVICE_HOST"] else { return }
            let port = environment["KUBERNETES_SERVICE_PORT"] ?? "443"
            server = "https://\(host.contains(":") ? "[\(host)]" : host):\(port)"
        }
    }

    /// Images, and files that name them.
    package var sources: [String] = []
    package var watchesKubernetes = false
    package var kubernetes = Kubernetes()
    /// The Kubernetes Secrets with registry logins, each `NAME` or `NAMESPACE/NAME`.
    package var pullSecrets: [String] = []
    /// Whether to fetch with the credentials with which this machine's container runtime has pulled.
    package var reusesCredentials = false
    /// How long an image stays pinned after its last use.
    package var retention = Duration.seconds(7 * 86_400)
    /// The interval at which files are read and tags are resolved again.
    package var interval = Duration.seconds(600)

    package init() {}

    package var isEnabled: Bool { watchesKubernetes || !sources.isEmpty }
}
