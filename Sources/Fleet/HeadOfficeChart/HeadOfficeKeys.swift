import AutoTLS
import Certificates
import FoundationEssentials
import NodeCluster
import NodeConfig
import NodeEnvironment
import Support
import Workloads

/// Keeps the keys of a head office's pods in a Kubernetes Secret (Sources/Fleet/state-formats.md), so that all pods
/// present one CA and one pin, and a pod with a new volume is the same node as before. It blocks, and no node may be running.
package struct HeadOfficeKeys {
    private struct Secret: Codable {
        struct Metadata: Codable { var resourceVersion: String }

        var metadata: Metadata
        var data: [String: Data]?
    }

    /// The files in `tls/` that change when the CA is reissued. The names are last, because they decide whose files are newer.
    private static let authorityFiles = ["ca.earlier.crt", "ca.crt", "ca.names"]

    private let name: String
    private let configuration: NodeConfiguration
    private let hosts: [HostName]
    private let permitted: [NameConstraint]

    private var files: NodeFiles { NodeFiles(folder: DataDirectory(configuration.node.dataDirectory)) }
    private var nodeEntry: String { "node.\(configuration.node.name).key" }

    /// - Parameters:
    ///   - hosts: the names at which clients reach the head office.
    ///   - permitted: further names that the CA must permit.
    package init(
        secret name: String, configuration: NodeConfiguration, hosts: [HostName], permitted: [NameConstraint]
    ) {
        self.name = name
        self.configuration = configuration
        self.hosts = hosts
        self.permitted = permitted
    }

    /// Gives the Secret and the volume the keys that they lack, and issues this node's certificate.
    package func synchronize(with client: KubernetesClient) async throws {
        let target = "api/v1/namespaces/\(try await client.namespace())/secrets/\(name)"
        while true {
            do {
                var secret = try await client.get(Secret.self, target)
                guard let update = try nextUpdate(of: secret.data ?? [:]) else { return }
                secret.data = update
                try await client.send("PATCH", target, json: try JSONCoding.encode(secret))
            } catch let error as KubernetesClient.StatusError {
                // With 409, the other pod has written first.
                guard error.code != 409 else { continue }
                throw CommandFailure(
                    .unavailable,
                    "cannot use the Secret \(name): \(error); create it without data, and allow the service account to get and patch it"
                )
            }
        }
    }

    /// Returns the entries to write to the Secret, or nil if it is complete.
    private func nextUpdate(of shared: [String: Data]) throws -> [String: Data]? {
        // A new key reaches the volume only through the Secret, because two pods can start at once.
        var update: [String: Data] = [:]
        for (entry, file) in ["ca.key": "tls/ca.key", "tls.key": "tls/node.key"] {
            let own = try files.read(file).map { Data($0) }
            guard let key = shared[entry] else {
                update[entry] = try own ?? Data(PrivateKey().pem.utf8)
                continue
            }
            guard own ?? key == key else { throw conflict }
            if own == nil { try write(key, to: file) }
        }
        guard update.isEmpty else { return update }
        update = try issueCertificate(shared)
        update[nodeEntry] = try nodeKey(shared)
        update = update.filter { shared[$0.key] != $0.value }
        return update.isEmpty ? nil : update
    }

    /// Site tokens have the fingerprint of the CA's certificate, so the pods must share that too.
    /// - Returns: the CA's files.
    private func issueCertificate(_ shared: [String: Data]) throws -> [String: Data] {
        func lines(_ bytes: some Collection<UInt8>) -> Set<[UInt8]> {
            Set(bytes.split(separator: UInt8(ascii: "\n")).map { Array($0) })
        }
        if let names = shared["ca.names"],
            lines(names).isSuperset(of: lines(try files.read("tls/ca.names") ?? []))
        {
            for file in Self.authorityFiles {
                if let content = shared[file] { try write(content, to: "tls/" + file) }
            }
        }
        let issuer = try Issuer(
            creating: configuration.tlsDirectory, permitting: permitted, hosts: hosts, shared: [])
        try issuer.renew(for: hosts + configuration.ownHosts)
        var result: [String: Data] = [:]
        for file in Self.authorityFiles { result[file] = try files.read("tls/" + file).map { Data($0) } }
        return result
    }

    private func nodeKey(_ shared: [String: Data]) throws -> Data? {
        // After one pod's backup was restored to the other, that pod has the key.
        if try files.readOrRecover(NodeFiles.key) == nil, let key = shared[nodeEntry],
            shared.values.count(where: { $0 == key }) == 1
        {
            try write(key, to: NodeFiles.key)
        }
        _ = try files.folder.loadOrCreateKey()
        return try files.readOrRecover(NodeFiles.key).map { Data($0) }
    }

    private func write(_ content: Data, to file: String) throws {
        try StateFile("\(files.folder.path)/\(file)").write(content)
    }

    private var conflict: CommandFailure {
        CommandFailure(
            .badData,
            "the volume has other TLS keys than the Secret \(name). To keep the volume's, remove the data of that Secret "
                + "and of \(configuration.cluster.kubernetesSecret ?? "the cluster's"). To keep the Secret's, delete this pod and its volume claim"
        )
    }
}
