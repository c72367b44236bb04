import Access
import ChunkStore
import FleetModel
import GoModule
import OCI
import Prefetch
import RegistryCore
import Routing
import Support

/// An image or a module version of a revision, with the requests that a client sends for it.
///
/// Only the parts that this node stores are listed, because a request for any other would make the node fetch it.
struct CheckedResource {
    let name: String
    let resource: AccessResource
    /// Whether any of the parts is private.
    private(set) var isPrivate = false
    /// The path and query of each request.
    private(set) var targets: [String] = []

    /// - Parameter hostedName: the registry name under which clients pull hosted images.
    static func all(in content: Rollout.Content, hostedName: String?, _ prefetcher: Prefetcher) async throws
        -> [CheckedResource]
    {
        let prefetcher = prefetcher.including(platformsOf: content)
        var all: [CheckedResource] = []
        for image in content.images.compactMap(\.reference) {
            all.append(try await resource(of: image, hostedName: hostedName, prefetcher))
        }
        for entry in content.files {
            guard let file = ModuleFile(try ReferenceName(entry.name)) else { continue }
            var module = CheckedResource(name: "\(file.module)", resource: .module(file.module.path))
            let target = PercentEncoding.encodePath(
                "/\(file.module.path.escaped)/@v/\(file.module.version.escaped).\(file.kind.rawValue)")
            module.add(target, try await prefetcher.store.peekReference(file.name))
            all.append(module)
        }
        return all.filter { !$0.targets.isEmpty }
    }

    private static func resource(of image: ImageReference, hostedName: String?, _ prefetcher: Prefetcher)
        async throws
        -> CheckedResource
    {
        let store = prefetcher.store
        let (canonical, _) = try prefetcher.directory.canonical(image)
        let stored = canonical.repository
        var checked = CheckedResource(
            name: "\(stored)" + (image.tag.map { ":\($0)" } ?? ""), resource: .repository(stored))
        let plain = (path: image.repository.name.text, namespace: image.repository.registry.text)
        let hosted =
            image.repository.registry.isShort
            ? hostedName.map { (path: "\(image.repository)", namespace: $0) } : nil
        // A name that the node has yet to learn would send the request to its parent.
        let known = [hosted, plain].compactMap(\.self).first {
            (try? prefetcher.directory.resolve(path: $0.path, namespace: $0.namespace).repository) == stored
        }
        guard let known, let root = image.digest else { return checked }
        func target(_ part: String) -> String { "/v2/\(known.path)/\(part)?ns=\(known.namespace)" }
        if let tag = image.tag, let reference = try await store.peekReference(stored.referenceName(of: tag)),
            reference.digest == root
        {
            checked.add(target("manifests/\(tag)"), reference)
        }
        var graph = ImageGraph([root], platforms: prefetcher.platforms(for: image), isLimited: true)
        while let node = graph.next() {
            guard !node.isAttachment,
                let link = try await store.peekReference(stored.referenceName(of: node.digest)),
                let manifest = try await StoreUse.unrecorded({ try await store.parsedManifest(link.digest) })
            else { continue }
            checked.add(target("manifests/\(node.digest)"), link)
            for blob in graph.add(manifest, for: node) {
                checked.add(
                    target("blobs/\(blob.digest)"),
                    try await store.peekReference(stored.referenceName(of: blob.digest)))
            }
        }
        return checked
    }

    private mutating func add(_ target: String, _ reference: Reference?) {
        guard let reference else { return }
        targets.append(target)
        if reference.access == .private { isPrivate = true }
    }
}
