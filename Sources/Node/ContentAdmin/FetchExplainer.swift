import ChunkStore
import FetchPlanning
import GoModule
import Gossip
import NodeCluster
import OCI
import PeerExchange
import ProxyFront
import PullThrough
import RegistryCore
import StatusReport
import Support

/// Explains where the layers of an image, or a module's zip, have come from or would come from.
struct FetchExplainer {
    /// The most layers and manifests of one image that are examined.
    private static let limit = 256
    /// The most holders in an order.
    private static let holderLimit = 8

    let catalog: SourceCatalog
    let coordinator: FetchCoordinator
    let cluster: ClusterRuntime?
    /// The upstreams or parents of the content, in their configured order.
    let upstreams: [String]

    /// - Parameter holders: the peers that have all of the image. They count if its layers are unknown.
    func layers(of root: Digest?, in repository: Repository, holders: [NodeID]) async -> [FetchExplanation] {
        guard let layers = await layers(of: root) else {
            var image = FetchExplanation(name: "image", size: nil, cached: false)
            let members = await cluster?.gossip.standings(of: holders).map(catalog.meter.estimate(of:))
            image.order = order(members ?? [], hasBucket: coordinator.hasSecondTier, size: nil)
            return [image]
        }
        var explanations: [FetchExplanation] = []
        for layer in layers {
            var explanation = FetchExplanation(name: "\(layer.digest)", size: layer.size, cached: true)
            let name = repository.referenceName(of: layer.digest)
            if let reference = try? await coordinator.store.peekReference(name) {
                explain(reference, as: .blob(layer.digest), in: &explanation)
            } else if (try? await coordinator.store.look({ try $0.size(of: layer.digest) })) != nil {
                explanation.reason = "other_image"
                explanation.explanation = "It was cached for another image."
            } else {
                explanation.cached = false
                let members = await cluster?.network.holders(of: repository.ask(for: layer.digest))
                explanation.order = order(
                    members ?? [], hasBucket: coordinator.hasSecondTier, size: layer.size)
            }
            explanations.append(explanation)
        }
        return explanations
    }

    func zip(of module: ModuleIdentity, _ modules: ModuleSources) async -> [FetchExplanation] {
        guard let resource = try? GoResource(.zip(module.path, module.version)) else { return [] }
        let reference = try? await coordinator.store.peekReference(resource.name)
        var explanation = FetchExplanation(name: "zip", size: reference?.size, cached: reference != nil)
        if let reference {
            explain(reference, as: .reference(resource.name), in: &explanation)
        } else {
            var members: [SourceEstimate] = []
            if let cluster, let request = await modules.peerRequest(for: resource) {
                members = await cluster.network.holders(of: request)
            }
            explanation.order = order(members, hasBucket: false, size: nil)
        }
        return [explanation]
    }

    /// Returns the layers of the cached platforms, or nil if the manifest of none is cached.
    private func layers(of root: Digest?) async -> [Descriptor]? {
        var graph = ImageGraph(root.map { [$0] } ?? [], isLimited: true)
        var (layers, seen, manifests) = ([Descriptor]?.none, Set<Digest>(), 0)
        while let node = graph.next(), manifests < Self.limit {
            guard !node.isAttachment, !node.isBlob else { continue }
            manifests += 1
            let manifest = try? await StoreUse.unrecorded {
                try await coordinator.store.parsedManifest(node.digest)
            }
            guard let manifest else { continue }
            graph.add(manifest, for: node)
            guard !manifest.isIndex else { continue }
            layers =
                (layers ?? []) + manifest.layers.filter { !$0.isForeign && seen.insert($0.digest).inserted }
        }
        return layers.map { Array($0.prefix(Self.limit)) }
    }

    private func order(_ members: [SourceEstimate], hasBucket: Bool, size: Int64?) -> [SourceSummary] {
        let (meter, size) = (catalog.meter, max(0, size ?? SourceCatalog.typicalSize))
        let servers = upstreams.map { meter.estimate(ofServer: $0, .upstream) }
        let bucket = hasBucket ? [meter.estimate(ofServer: SourceCatalog.bucketName, .bucket)] : []
        let holders = meter.ranking.rank(members, for: size).prefix(Self.holderLimit)
        // Only the first upstream is ranked. The others follow in their configured order.
        return catalog.order(of: holders + bucket + servers.prefix(1), for: size)
            + servers.dropFirst().flatMap { catalog.order(of: [$0], for: size) }
    }

    private func explain(
        _ reference: Reference, as subject: ContentRequest.Subject, in explanation: inout FetchExplanation
    ) {
        // A zip that arrived as a copy, or by a peer's statement, is recorded under its digest.
        let choices = [subject, .blob(reference.digest)].compactMap(catalog.meter.choice(for:))
        if let choice = choices.filter({ !$0.senders.isEmpty }).max(by: { $0.at < $1.at }) {
            return explanation.describe(choice, in: catalog)
        }
        let origin =
            switch reference.origin {
            case .imported: "an import"
            case .upstream(let name): catalog.summary(of: .server(name)).name
            case .peers(let keys):
                keys.map { key in
                    (try? NodeID(parsing: NodeID.prefix + key)).map { catalog.summary(of: .member($0)).name }
                        ?? key
                }
                .joined(separator: ", ")
            }
        explanation.reason = "unknown"
        explanation.explanation = "Its origin is \(origin). The node has no recent record of its download."
    }
}
