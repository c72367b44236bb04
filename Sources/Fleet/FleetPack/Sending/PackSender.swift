import ChunkStore
import DeltaTransfer
import FleetModel
import HTTPFront
import LayerDelta
import Prefetch
import Support
import Upstream

/// Answers the requests of sites for packs (Sources/Fleet/pack-format.md).
package struct PackSender: Sendable {
    /// The number of items of one request that are prepared at a time.
    private static let concurrency = 4

    private let routes: any Responder
    private let attachments = AttachmentIndex()

    /// - Parameter routes: the routes at which sites pull images and modules.
    package init(routes: any Responder) { self.routes = routes }

    /// - Parameter caller: the site's HTTP request, whose rights apply to each entry.
    /// - Returns: nil if neither the rollout's newest revision nor its released one has the requested list.
    package func response(
        to request: PackRequest, of rollout: Rollout, caller: Request, as requester: DeltaRequester,
        _ prefetcher: Prefetcher, _ deltas: DeltaService
    ) -> Response? {
        guard let list = Self.list(for: request, in: rollout) else { return nil }
        let entries = FileEntries(
            reader: EntryReader(routes: routes, caller: caller, list: list), prefetcher: prefetcher,
            deltas: deltas, requester: requester,
            effort: request.isMetered ? .high : .normal,
            format: DeltaFormat.allCases.last { $0.rawValue <= request.deltaFormat } ?? .v1)
        let body = PackBody(onlyWaits: request.onlyWaits) { send in
            switch request.items {
            case .images(let images):
                try await Self.forEach(images.needs.count, send) { position in
                    try await frames(at: position, images, rollout.id, entries)
                }
            case .files(let files):
                try await Self.forEach(files.count, send) { position in
                    try await entries.entry(for: files[position]).map { [$0.frame] } ?? []
                }
            }
        }
        let headers: Headers = [
            "Content-Type": PackFrame.contentType, "Cache-Control": "no-store", "X-Accel-Buffering": "no",
            NodeHeaders.contentClass: "private",
        ]
        return Response(status: .ok, headers: headers, body: .stream(length: nil, body))
    }

    package static func hasList(for request: PackRequest, in rollout: Rollout) -> Bool {
        list(for: request, in: rollout) != nil
    }

    private static func list(for request: PackRequest, in rollout: Rollout) -> PackList? {
        let lists = [rollout, rollout.releasedRevision].lazy.compactMap { $0.map { PackList($0.content) } }
        return lists.first { $0.id == request.listID }
    }

    /// Returns nil if the site needs nothing of the image.
    private func frames(
        at position: Int, _ request: PackRequest.Images, _ revision: UInt64, _ files: FileEntries
    ) async throws -> [OutgoingFrame]? {
        guard request.needs[position] != .nothing, let image = files.reader.list.image(at: position),
            let root = image.digest
        else { return nil }
        if request.needs[position] == .newAttachments {
            // The lookup uses this node's credentials, so the caller must be allowed to pull the image.
            let head = await StoreUse.unrecorded {
                await files.reader.head(.manifest(image: position, .digest(root)), as: .metadata(size: 0))
            }
            guard head != nil else { return [] }
            var prefetcher = files.prefetcher
            prefetcher.platforms = request.platforms
            let attached = try await attachments.attachments(of: image, revision: revision, prefetcher)
            if let attached, attached.allSatisfy({ request.storedAttachments.contains($0.abbreviation) }) {
                return nil
            }
        }
        var entries = ImageEntries(at: position, request, files)
        let frames = await entries.collect(from: root)
        try Task.checkCancellation()
        return frames
    }

    /// Sends the frames of each item when they are ready, and marks the item as finished unless they are nil.
    private static func forEach(
        _ count: Int, _ send: @escaping PackBody.Send,
        _ frames: @escaping @Sendable (Int) async throws -> [OutgoingFrame]?
    ) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for position in 0..<count {
                if position >= concurrency { try await group.next() }
                try Task.checkCancellation()
                group.addTask {
                    guard let ready = try await frames(position) else { return }
                    try await send(ready + [OutgoingFrame(frame: .finished(position))])
                }
            }
            try await group.waitForAll()
        }
    }
}
