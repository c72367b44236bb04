import FeatureSettings
import OCI
import Support
import Upstream

/// Reads the Secrets of `keep.pull_secrets` from the Kubernetes API, and holds them in memory
/// (docs/kubernetes.md).
package final class PullSecrets: Sendable {
    private struct State {
        var secrets: [String: PullSecret] = [:]
        var failures: [String: String] = [:]
    }

    private let settings: KeepSettings
    private let state = Watched(State())

    package init(_ settings: KeepSettings) { self.settings = settings }

    var problems: [String] { state.value.failures.values.sorted() }

    package func credentials(for repository: Repository) -> [UpstreamCredential] {
        let secrets = state.value.secrets
        return settings.pullSecrets.flatMap { secrets[$0]?.credentials(for: repository) ?? [] }
    }

    /// Waits briefly for the first attempt to read each Secret.
    func waitUntilRead() async {
        _ = try? await state.wait(within: .seconds(5)) { [settings] state in
            settings.pullSecrets.allSatisfy { state.secrets[$0] != nil || state.failures[$0] != nil }
        }
    }

    /// Runs until the task is cancelled.
    func run(onChange: @Sendable () async -> Void) async {
        guard !settings.pullSecrets.isEmpty else { return }
        await KubernetesClient.with(settings.kubernetes) { client in
            await PeriodicTask.run {
                let before = state.value
                for name in settings.pullSecrets { await read(name, client) }
                let after = state.value
                if after.secrets != before.secrets || after.failures.keys != before.failures.keys {
                    await onChange()
                }
                return min(settings.interval, .seconds(after.failures.isEmpty ? 60 : 5))
            }
        }
    }

    private func read(_ name: String, _ client: KubernetesClient) async {
        struct Secret: Decodable { var data: [String: String]? }
        do {
            let path = name.contains("/") ? name : "\(try await client.namespace())/\(name)"
            let target = "api/v1/namespaces/" + path.replacing("/", with: "/secrets/")
            let secret = try PullSecret(data: try await client.get(Secret.self, target).data ?? [:])
            state.update { ($0.secrets[name], $0.failures[name]) = (secret, nil) }
        } catch {
            let status = (error as? KubernetesClient.StatusError)?.code
            let reason =
                switch status {
                case 404:
                    "it does not exist; create it, or write NAMESPACE/NAME if it is in another namespace"
                case 403: "the service account may not get it; list it in the chart's value pullSecrets"
                default: "\(error)"
                }
            state.update {
                $0.failures[name] = "cannot read the pull secret \(name): \(reason)"
                // The last logins stay in use while the API is unreachable.
                if status == 403 || status == 404 { $0.secrets[name] = nil }
            }
        }
    }
}
