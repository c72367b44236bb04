import FeatureSettings
import Support

import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.ProcessInfo

/// Tells a terminating pod of the chart whether the chart is being uninstalled.
///
/// An uninstall also deletes the pod's permissions, so a request at termination may be refused. A watch that is already
/// open continues to deliver events.
package struct UninstallWatcher: Sendable {
    /// A DaemonSet that is created again within this time was replaced, not uninstalled.
    private static let replacementTimeout = Duration.seconds(5)

    private let state = Watched(DaemonSetState.present)
    private let daemonSet: String
    private let api = KeepSettings.Kubernetes(environment: ProcessInfo.processInfo.environment)

    package init(daemonSet: String) { self.daemonSet = daemonSet }

    /// Watches the DaemonSet until the task is cancelled. It must keep running during `isUninstalled`.
    package func run() async {
        guard !api.server.isEmpty else { return }
        await KubernetesClient.with(api, timeout: KubernetesClient.watchTimeout) { client in
            var backoff = Backoff(initial: .milliseconds(100), maximum: .seconds(10))
            await PeriodicTask.run {
                // The node's status reports an unreachable API.
                guard let namespace = try? await client.namespace() else { return backoff.next() }
                try? await client.watch(
                    "apis/apps/v1/namespaces/\(namespace)/daemonsets",
                    query: "fieldSelector=metadata.name%3D\(daemonSet)"
                ) { _, line in
                    let event = try JSONDecoder().decode(DaemonSetState.Event.self, from: line)
                    state.update { $0 = $0.applying(event) }
                    backoff.reset()
                }
                return backoff.next()
            }
        }
    }

    /// Returns true only if the API has shown the deletion of the DaemonSet or its namespace. Takes up to 28 seconds.
    package func isUninstalled() async -> Bool {
        guard !api.server.isEmpty else { return false }
        if state.value != .deleted {
            var eventTimeout = Duration.seconds(2)
            do {
                if try await isNamespaceDeleted() { return true }
            } catch let error as KubernetesClient.StatusError where error.isRefusal {
                // The permissions are gone, and the DaemonSet may be next.
                eventTimeout = .seconds(20)
            } catch {
                // Only the watch can tell.
            }
            let latest = try? await state.wait(within: eventTimeout) { $0 == .deleted }
            guard latest == .deleted else { return false }
        }
        return (try? await state.wait(within: Self.replacementTimeout) { $0 != .deleted }) == .deleted
    }

    /// Returns true if the Secret exists without data, or if the API is unreachable.
    package func mayBeEmpty(secret name: String) async -> Bool {
        struct Secret: Decodable { var data: [String: String]? }
        do {
            return try await get(Secret.self, "/secrets/\(name)").data?.isEmpty ?? true
        } catch let error as KubernetesClient.StatusError {
            return !error.isRefusal && error.code != 404
        } catch {
            return true
        }
    }

    /// Since Kubernetes 1.33, the deletion of a namespace waits for its pods before it deletes the DaemonSet.
    private func isNamespaceDeleted() async throws -> Bool {
        try await get(DaemonSetState.Event.Object.self, "").metadata.deletionTimestamp != nil
    }

    /// - Parameter path: relative to the pod's namespace.
    private func get<Value: Decodable>(_ type: Value.Type, _ path: String) async throws -> Value {
        try await KubernetesClient.with(api, timeout: .seconds(3)) { client in
            try await client.get(type, "api/v1/namespaces/\(try await client.namespace())\(path)")
        }
    }
}
