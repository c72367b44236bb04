import FeatureSettings
import Prefetch
import Problems
import Support

import class FoundationEssentials.JSONDecoder

/// Lists and watches the pods, workloads and nodes of a Kubernetes cluster for the images that they use.
final class KubernetesWatcher: Sendable {
    /// What is kept of one object.
    struct Usage: Sendable {
        var images: Set<String> = []
        var showsPauseImage = false
        var neverPulled: Set<String> = []
        var defaultPauseImage: String?

        mutating func add(_ object: KubernetesObject) {
            images.formUnion(object.images)
            showsPauseImage = object.showsPauseImage
            neverPulled.formUnion(object.neverPulled)
            defaultPauseImage = object.defaultPauseImage
        }
    }

    struct State: Sendable {
        /// The images of each object, by resource and UID. A failed list leaves the last ones in place.
        var objects: [String: [String: Usage]] = [:]
        var failures: [String: Problem] = [:]
        /// Incremented to wake the task that waits for changes.
        var wakeUps = 0

        var images: Set<String> {
            objects.values.lazy.flatMap(\.values).reduce(into: []) { $0.formUnion($1.images) }
        }
        /// The images that a kubelet may pull.
        var pulledImages: Set<String> {
            objects.values.lazy.flatMap(\.values).reduce(into: []) {
                $0.formUnion($1.images.subtracting($1.neverPulled))
            }
        }
        var nodes: [Usage] { (objects["api/v1/nodes"] ?? [:]).map(\.value) }
        var isComplete: Bool { failures.isEmpty && objects.count == KubernetesWatcher.resources.count }
    }

    static let resources = [
        "api/v1/pods", "api/v1/nodes", "apis/apps/v1/deployments", "apis/apps/v1/statefulsets",
        "apis/apps/v1/daemonsets",
        "apis/batch/v1/cronjobs",
    ]

    let state = Watched(State())
    private let api: KeepSettings.Kubernetes

    init(_ api: KeepSettings.Kubernetes) { self.api = api }

    /// Runs until the task is cancelled.
    func run() async {
        await KubernetesClient.with(api, timeout: KubernetesClient.watchTimeout) { client in
            await withDiscardingTaskGroup { group in
                for resource in Self.resources { group.addTask { await self.follow(resource, client) } }
            }
        }
    }

    private func follow(_ resource: String, _ client: KubernetesClient) async {
        var backoff = Backoff(initial: .seconds(1), maximum: .seconds(30))
        await PeriodicTask.run {
            do {
                let version = try await list(resource, client)
                backoff.reset()
                try await watch(resource, from: version, client)
            } catch {
                let url = "\(api.server)/\(resource)"
                let failure =
                    (error as? KubernetesClient.StatusError)?.code == 403
                    ? Problem(.keepClusterForbidden, subject: url)
                    : Problem(.keepClusterUnreadable, subject: url, ["reason": "\(error)"])
                state.update { $0.failures[resource] = failure }
                _ = backoff.next()
            }
            return backoff.current
        }
    }

    /// - Returns: the list's resource version.
    private func list(_ resource: String, _ client: KubernetesClient) async throws -> String {
        struct Page: Decodable {
            var metadata: KubernetesObject.Metadata
            var items: [KubernetesObject]
        }
        var (objects, next) = ([String: Usage](), "")
        while true {
            let page = try await client.get(Page.self, "\(resource)?limit=250&continue=\(next)")
            for item in page.items { objects[item.metadata?.uid ?? "", default: Usage()].add(item) }
            next = page.metadata.continue ?? ""
            guard next.isEmpty else { continue }
            state.update { [objects] in ($0.objects[resource], $0.failures[resource]) = (objects, nil) }
            return page.metadata.resourceVersion ?? ""
        }
    }

    /// Returns when the server ends the watch.
    private func watch(_ resource: String, from version: String, _ client: KubernetesClient) async throws {
        struct Change: Decodable { var object: KubernetesObject }
        try await client.watch(resource, query: "resourceVersion=\(version)") { type, line in
            let object = try JSONDecoder().decode(Change.self, from: line).object
            guard let uid = object.metadata?.uid else { return }
            var usage = Usage()
            usage.add(object)
            state.update { [usage] in $0.objects[resource]?[uid] = type == "DELETED" ? nil : usage }
        }
    }
}
