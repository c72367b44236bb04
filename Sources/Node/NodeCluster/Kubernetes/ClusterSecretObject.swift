import FoundationEssentials
import Problems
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

    /// Whether the Secret belongs to a head office, whose pods have their own addresses and lasting names.
    var isHeadOffice: Bool { object.metadata.labels?["app.kubernetes.io/component"] == "head-office" }

    /// Returns nil if the Secret is empty.
    func keys() throws(Problem) -> SharedClusterKeys? {
        guard let data = object.data, !data.isEmpty else { return nil }
        do { return try SharedClusterKeys(data: data) } catch {
            throw Problem(.clusterSecretInvalid, subject: name)
        }
    }

    /// Fails with status 409 if the Secret has changed since it was read.
    func write(_ keys: SharedClusterKeys) async throws {
        let patch = Object(metadata: .init(resourceVersion: object.metadata.resourceVersion), data: keys.data)
        try await client.send(
            "PATCH", "\(namespace)/secrets/\(name)", json: Array(try JSONEncoder().encode(patch)))
    }

    /// Lists the pods that belong to the same installation as the Secret. Those of a site use the host network.
    /// - Returns: their addresses, and for a head office also their names.
    func pods() async throws -> (addresses: [String], names: Set<String>?) {
        struct Pod: Decodable {
            struct Metadata: Decodable { var name: String? }
            struct Specification: Decodable { var hostNetwork: Bool? }
            struct Status: Decodable { var podIP: String? }
            var metadata: Metadata?
            var spec: Specification?
            var status: Status?
        }
        struct List: Decodable { var items: [Pod] }
        let selector = ["app.kubernetes.io/name", "app.kubernetes.io/instance"].compactMap { label in
            object.metadata.labels?[label].map { "\(label)%3D\($0)" }
        }
        let target = "\(namespace)/pods?resourceVersion=0&labelSelector=\(selector.joined(separator: ","))"
        let pods = try await client.get(List.self, target).items.filter {
            isHeadOffice || $0.spec?.hostNetwork == true
        }
        return (pods.compactMap(\.status?.podIP), isHeadOffice ? Set(pods.compactMap(\.metadata?.name)) : nil)
    }
}
