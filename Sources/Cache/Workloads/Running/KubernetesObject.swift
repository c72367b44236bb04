/// The parts of a pod, a workload or a node of the Kubernetes API that name images.
struct KubernetesObject: Decodable {
    struct Metadata: Decodable {
        var uid: String?
        var resourceVersion: String?
        var `continue`: String?
    }

    private struct Container: Decodable {
        var name: String?
        var image: String?
        var imageID: String?
        var imagePullPolicy: String?
    }

    private struct Volume: Decodable {
        struct Image: Decodable { var reference: String? }
        var image: Image?
    }

    private final class Specification: Decodable {
        struct Template: Decodable { var spec: Specification? }

        var containers: [Container]?
        var initContainers: [Container]?
        var ephemeralContainers: [Container]?
        var volumes: [Volume]?
        var template: Template?
        var jobTemplate: Template?

        var allContainers: [Container] {
            [containers, initContainers, ephemeralContainers].flatMap { $0 ?? [] }
        }

        var images: [String] {
            allContainers.compactMap(\.image) + (volumes ?? []).compactMap(\.image?.reference)
                + [template, jobTemplate].flatMap { $0?.spec?.images ?? [] }
        }

        var neverPulled: [String] {
            allContainers.filter { $0.imagePullPolicy == "Never" }.compactMap(\.image)
                + [template, jobTemplate].flatMap { $0?.spec?.neverPulled ?? [] }
        }
    }

    private struct Status: Decodable {
        struct Image: Decodable { var names: [String]? }
        struct NodeInfo: Decodable { var containerRuntimeVersion: String? }

        var phase: String?
        var containerStatuses: [Container]?
        var initContainerStatuses: [Container]?
        var ephemeralContainerStatuses: [Container]?
        /// A node's images.
        var images: [Image]?
        var nodeInfo: NodeInfo?
    }

    var metadata: Metadata?
    private var spec: Specification?
    private var status: Status?

    /// The images as they are named, and by the digests that run.
    var images: Set<String> {
        guard !["Succeeded", "Failed"].contains(status?.phase) else { return [] }
        var images = Set(spec?.images ?? [])
        let statuses = [
            status?.containerStatuses, status?.initContainerStatuses, status?.ephemeralContainerStatuses,
        ]
        for running in statuses.flatMap({ $0 ?? [] }) {
            // An ID without a repository is that of a local image. The ID may name any repository with this digest.
            guard let id = running.imageID, let at = id.lastIndex(of: "@"),
                let name = spec?.allContainers.first(where: { $0.name == running.name })?.image
            else { continue }
            images.insert(String(name.prefix { $0 != "@" }) + String(id[at...]))
        }
        // The sandbox image is in no pod.
        return images.union(pauseImages)
    }

    /// Those of `images` that the kubelet never pulls.
    var neverPulled: Set<String> {
        let names = Set((spec?.neverPulled ?? []).map { $0.prefix { $0 != "@" } })
        return names.isEmpty ? [] : images.filter { names.contains($0.prefix { $0 != "@" }) }
    }

    /// The pause image of a node's containerd release, unless its configuration names another.
    var defaultPauseImage: String? {
        guard let runtime = status?.nodeInfo?.containerRuntimeVersion, !runtime.contains("k3s") else {
            return nil
        }
        let tags = ["1.6": "3.6", "1.7": "3.8", "2.0": "3.10", "2.1": "3.10", "2.2": "3.10.1"]
        return tags.first { runtime.hasPrefix("containerd://\($0.key).") }.map {
            "registry.k8s.io/pause:\($0.value)"
        }
    }

    /// Whether a node's list of images shows its pause image. By default, the kubelet lists only the 50 largest images.
    var showsPauseImage: Bool { !pauseImages.isEmpty && status?.images?.count != 50 }

    private var pauseImages: [String] {
        (status?.images ?? []).flatMap { $0.names ?? [] }.filter(Self.isPauseImage)
    }

    static func isPauseImage(_ name: String) -> Bool {
        let last = name.split(separator: "/").last?.prefix { $0 != ":" && $0 != "@" } ?? ""
        return last == "pause" || last.hasSuffix("-pause")
    }
}
