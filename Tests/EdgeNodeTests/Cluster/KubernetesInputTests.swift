import FoundationEssentials
import Gossip
import NodeTestSupport
import OCI
import Testing

@testable import NodeCluster
@testable import Workloads

/// Seeded mutations of what the node reads from the Kubernetes API.
struct KubernetesInputTests {
    private func mutations(of bytes: some Sequence<UInt8>, count: Int = 1000) -> [Data] {
        var mutator = Mutator(seed: 56)
        let original = Array(bytes)
        return (0..<count).map { _ in Data(mutator.mutated(original)) }
    }

    @Test func aMutatedPullSecretMatchesNoOtherRegistry() throws {
        let text = """
            {"auths":{"https://*.corp.test:5000/v2/shop":{"auth":"c2hvcDpodW50ZXIy"},\
            "quay.io":{"username":"shop","password":"hunter2"}}}
            """
        let own = try Repository(RegistryHost("eu.corp.test:5000"), RepositoryName("shop/till"))
        let other = try Repository(RegistryHost("eu.elsewhere.example:5000"), RepositoryName("shop/till"))
        let secrets = mutations(of: text.utf8).compactMap {
            try? PullSecret(data: [".dockerconfigjson": $0.base64EncodedString()])
        }
        let matching = secrets.filter { !$0.credentials(for: own).isEmpty }
        #expect(matching.count > 10)
        for secret in secrets { #expect(secret.credentials(for: other).isEmpty) }
    }

    @Test func mutatedClusterKeysAreRejectedOrKeepTheirRoot() throws {
        let tests = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        let file = try Data(contentsOf: URL(filePath: tests + "/Data/releases/kubernetes-secret/secret.json"))
        let original = try SharedClusterKeys(data: JSONDecoder().decode([String: Data].self, from: file))
        for (name, value) in original.data {
            for mutation in mutations(of: value, count: 100) {
                var data = original.data
                data[name] = mutation
                guard let keys = try? SharedClusterKeys(data: data) else { continue }
                #expect(keys.root == original.root)
                #expect(keys.rootKey.id == original.rootKey.id)
            }
        }
    }

    @Test func aMutatedObjectIsRejectedOrConsistent() {
        let text = """
            {"spec":{"containers":[{"name":"a","image":"corp.test/a:1","imagePullPolicy":"Never"}]},\
            "status":{"containerStatuses":[{"name":"a","imageID":"corp.test/a@sha256:12"}],\
            "images":[{"names":["corp.test/pause:3"]}],"nodeInfo":{"containerRuntimeVersion":"containerd://2.1.0"}}}
            """
        let objects = mutations(of: text.utf8).compactMap {
            try? JSONDecoder().decode(KubernetesObject.self, from: $0)
        }
        #expect(objects.count > 50)
        for object in objects {
            #expect(object.neverPulled.isSubset(of: object.images))
            #expect(KubernetesObject.isPauseImage(object.defaultPauseImage ?? "pause"))
        }
    }
}
