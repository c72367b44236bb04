import Bundles
import ChunkStore
import FoundationEssentials
import GoModule
import HostingFeature
import Support

/// Rollouts in bundles.
extension FleetPart: RolloutCarrier {
    /// The rollout's images have no tags in the bundle, because the site switches them together.
    func adding(rollout name: String, to request: ExportRequest) async throws -> ExportRequest {
        guard let signed = service.site.list(named: name) else {
            throw CommandFailure(.usage, "this node has no rollout named \(name); see edgenode rollout list")
        }
        var request = request
        let content = signed.rollout.namedContent
        request.images += Set(content.images.map { "\($0.repository)@\($0.digest)" }).sorted()
        for image in content.images {
            request.add(platforms: image.platforms ?? [], of: "\(image.repository)@\(image.digest)")
        }
        let files = Set(content.files.map(\.name)).sorted().compactMap { try? ModuleFile(ReferenceName($0)) }
        let whole = Set(files.filter { $0.kind == .zip }.map(\.module))
        request.modules += whole.sorted().map(\.description)
        request.modFiles += files.filter { $0.kind == .mod && !whole.contains($0.module) }.map(
            \.module.description)
        let digest = Digest(of: signed.bytes)
        let created = Date(timeIntervalSince1970: Double(signed.rollout.created))
        let reference = Reference(
            name: try ReferenceName(BundleManifest.rolloutPrefix + name), digest: digest,
            size: Int64(signed.bytes.count),
            learned: created, checked: created, origin: .imported)
        _ = try await parts.persistent.store.keep(
            signed.bytes, expecting: digest, references: [reference], sync: true)
        return request
    }

    func accept(list: [UInt8]) async throws -> String { try await service.site.accept(list) }
}
