import FeatureSettings
import OCI
import Problems
import Support
import Upstream

/// Reads the Secrets of `keep.pull_secrets` from the Kubernetes API, and holds them in memory
/// (docs/kubernetes.md).
package final class PullSecrets: Sendable {
    private struct State {
        var secrets: [String: PullSecret] = [:]
        var failures: [String: Problem] = [:]
    }

    private let settings: KeepSettings
    private let state = Watched(State())

    package init(_ settings: KeepSettings) { self.settings = settings }

    var problems: [Problem] { Array(state.value.failures.values) }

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
            state.update {
                $0.secrets[name] = secret
                $0.failures[name] = nil
            }
        } catch {
            let status = (error as? KubernetesClient.StatusError)?.code
            let failure =
                switch status {
                case 404: Problem(.pullSecretMissing, subject: name)
                case 403: Problem(.pullSecretForbidden, subject: name)
                default: Problem(.pullSecretUnreadable, subject: name, ["reason": "\(error)"])
                }
            state.update {
                $0.failures[name] = failure
                // The last logins stay in use while the API is unreachable.
                if status == 403 || status == 404 { $0.secrets[name] = nil }
            }
        }
    }
}
