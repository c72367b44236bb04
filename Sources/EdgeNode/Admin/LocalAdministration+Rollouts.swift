import Bundles
import ChunkStore
import FoundationEssentials
import GoModule
import Support

/// Rollouts in bundles.
extension LocalAdministration {
    /// Adds the signed list and the content of the requested rollout. Its images have no tags in the bundle, because
    /// the site switches them together.
    func addingRollout(to request: ExportRequest) async throws -> ExportRequest {
        guard let name = request.rollout else { return request }
        guard let fleet else {
            throw CommandFailure(.unavailable, "--rollout needs a running node; start it")
        }
        guard let signed = fleet.site.list(named: name) else {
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
        _ = try await hosting.content.store.keep(
            signed.bytes, expecting: digest, references: [reference], sync: true)
        return request
    }

    /// Hands the signed lists of a bundle to the node, and waits until it has installed them.
    func acceptRollouts(of summary: inout ImportSummary) async {
        for list in summary.rollouts.take() ?? [] {
            guard let fleet else {
                summary.refuse(
                    "the bundle has a rollout, which only a running node can accept; start it and import again"
                )
                continue
            }
            do { summary.note(try await fleet.site.accept(Array(list))) } catch {
                summary.refuse("rollout: \(error)")
            }
        }
    }
}
