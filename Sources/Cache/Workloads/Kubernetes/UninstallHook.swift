import Support

/// Starts the cleanup DaemonSet of the 0.4.0 chart once the release's own is gone, and waits for it.
///
/// The cleanup DaemonSet has a node selector that matches no machine until this removes it. Applying the chart's hooks as
/// ordinary resources, as `helm template | kubectl apply` does, is therefore harmless.
package struct UninstallHook {
    package enum Outcome: Sendable {
        case stillInstalled
        case finished(restored: Int, machines: Int)
    }

    private struct DaemonSet: Decodable {
        struct Metadata: Decodable {
            var generation: Int?
            var deletionTimestamp: String?
        }
        struct Status: Decodable {
            var observedGeneration: Int?
            var desiredNumberScheduled: Int
            var numberReady: Int
        }
        var metadata: Metadata
        var status: Status
    }

    private static let startPatch =
        #"{"spec":{"template":{"spec":{"nodeSelector":{"edgenode/cleanup":null}}}}}"#

    private let client: KubernetesClient
    private let release: String

    package init(client: KubernetesClient, release: String) {
        (self.client, self.release) = (client, release)
    }

    /// - Parameter timeout: how long to wait for machines, some of which may be down.
    package func run(timeout: Duration) async throws -> Outcome {
        let target = "apis/apps/v1/namespaces/\(try await client.namespace())/daemonsets/\(release)"
        guard try await isDeleted(target) else { return .stillInstalled }
        try await client.send("PATCH", target + "-cleanup", json: Array(Self.startPatch.utf8))
        let deadline = ContinuousClock.now + timeout
        while true {
            let cleanup = try await client.get(DaemonSet.self, target + "-cleanup")
            let (restored, machines) = (cleanup.status.numberReady, cleanup.status.desiredNumberScheduled)
            let isCurrent = cleanup.status.observedGeneration == cleanup.metadata.generation
            if isCurrent && restored >= machines || ContinuousClock.now >= deadline {
                return .finished(restored: restored, machines: machines)
            }
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    private func isDeleted(_ target: String) async throws -> Bool {
        do {
            return try await client.get(DaemonSet.self, target).metadata.deletionTimestamp != nil
        } catch let error as KubernetesClient.StatusError where error.code == 404 {
            return true
        }
    }
}
