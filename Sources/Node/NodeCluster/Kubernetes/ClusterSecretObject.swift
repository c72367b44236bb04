import FoundationEssentials
import Support
import Workloads

/// One version of the Secret that `cluster.kubernetes_secret` names.
struct ClusterSecretObject: Sendable {
    private struct Object: Codable {
        struct Metadata: Codable {
            var resourceVersion: String
            var labels: [String: String]?
        }

        var metadata: Metadata
        var data: [String: Data]?
    }

    private let client: KubernetesClient
    private let namespace: String
    private let name: String
    private let object: Object

    init(_ name: String, client: KubernetesClient) async throws {
        (self.name, self.client) = (name, client)
        namespace = "api/v1/namespaces/\(try await client.namespace())"
        object = try await client.get(Object.self, "\(namespace)/secrets/\(name)")
    }

    /// Returns nil if the Secret is empty.
    func keys() throws(CommandFailure) -> SharedClusterKeys? {
        guard let data = object.data, !data.isEmpty else { return nil }
        do { return try SharedClusterKeys(data: data) } catch {
            throw CommandFailure(
                .badData,
                "the Secret \(name) does not contain valid cluster keys; remove its data, and the pods fill it again"
            )
        }
    }

    /// Fails with status 409 if the Secret has changed since it was read.
    func write(_ keys: SharedClusterKeys) async throws {
        let patch = Object(metadata: .init(resourceVersion: object.metadata.resourceVersion), data: keys.data)
        try await client.send(
            "PATCH", "\(namespace)/secrets/\(name)", json: Array(try JSONEncoder().encode(patch)))
    }

    /// Returns the addresses of the host network pods that belong to the same installation as the Secret.
    func podAddresses() async throws -> [String] {
        struct Pod: Decodable {
            struct Specification: Decodable { var hostNetwork: Bool? }
            struct Status: Decodable { var podIP: String? }
            var spec: Specification?
            var status: Status?
        }
        struct List: Decodable { var items: [Pod] }
        let selector = ["app.kubernetes.io/name", "app.kubernetes.io/instance"].compactMap { label in
            object.metadata.labels?[label].map { "\(label)%3D\($0)" }
        }
        let target = "\(namespace)/pods?resourceVersion=0&labelSelector=\(selector.joined(separator: ","))"
        return try await client.get(List.self, target).items.filter { $0.spec?.hostNetwork == true }
            .compactMap(\.status?.podIP)
    }
}
