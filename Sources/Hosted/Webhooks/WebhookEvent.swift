import HostedLog
import Support

import struct FoundationEssentials.Date
import class FoundationEssentials.JSONEncoder

/// A push or deletion of hosted content, as webhook endpoints see it (docs/hosting/hosting.md).
package struct WebhookEvent: Sendable, Equatable {
    package typealias Kind = WebhookEndpoint.EventKind

    /// The `data` object of the request body.
    struct Details: Encodable, Equatable {
        var node: String?
        var user: String?
        var repository: String?
        var tag: String?
        var digest: String?
        var mediaType: String?
        var subject: String?
        var module: String?
        var version: String?
        var sum: String?
    }

    let kind: Kind
    var details = Details()

    /// Returns the events for the changes of one operation.
    static func events(for changes: [HostedChange]) -> [WebhookEvent] {
        let created = changes.filter { $0.presence == .live }
        var manifests: [HostedKey: ManifestRecord] = [:]
        var tagged: Set<HostedKey> = []
        for change in changes {
            manifests[change.key] = change.value.manifest
            if case .tag(let repository, _) = change.key, change.presence == .live,
                let digest = change.value.target
            {
                tagged.insert(.manifest(repository: repository, digest))
            }
        }
        // The deletions that accompany a push only keep names hidden that were deleted earlier.
        return (created.isEmpty ? changes : created).compactMap { change in
            let isPush = change.presence == .live
            func image(_ repository: String, tag: String?, _ digest: Digest?) -> WebhookEvent {
                let manifest = digest.flatMap { manifests[.manifest(repository: repository, $0)] }
                return WebhookEvent(
                    kind: isPush ? .imagePush : .imageDelete,
                    details: Details(
                        repository: repository, tag: tag, digest: digest?.description,
                        mediaType: manifest?.mediaType, subject: manifest?.subject?.description))
            }
            switch change.key {
            case .tag(let repository, let tag): return image(repository, tag: tag, change.value.target)
            case .manifest(let repository, let digest):
                // A released platform still exists if another index lists it.
                guard change.presence != .released, !tagged.contains(change.key) else { return nil }
                return image(repository, tag: nil, digest)
            case .module(let name):
                let parts = name.utf8.split(separator: UInt8(ascii: "@")).map { String(Substring($0)) }
                return WebhookEvent(
                    kind: isPush ? .modulePush : .moduleDelete,
                    details: Details(module: parts.first, version: parts.last, sum: change.value.module?.sum))
            case .blob, .protection: return nil
            }
        }
    }

    private struct Body: Encodable {
        let id: String
        let type: String
        let timestamp: String
        let data: Details
    }

    /// Gives the event its ID and its request body.
    func message(at time: Date) throws -> WebhookMessage {
        let id = "evt_" + Hex.encode((0..<16).map { _ in UInt8.random(in: 0...255) })
        let timestamp = Date.ISO8601FormatStyle(includingFractionalSeconds: true).format(time)
        let body = try JSONCoding.encode(
            Body(id: id, type: kind.rawValue, timestamp: timestamp, data: details))
        return WebhookMessage(id: id, body: body)
    }
}

/// An encoded event. Every attempt sends the same ID and body.
struct WebhookMessage: Sendable, Equatable {
    let id: String
    /// JSON without line breaks.
    let body: [UInt8]
}

extension WebhookEndpoint {
    func wants(_ event: WebhookEvent) -> Bool {
        guard events.contains(event.kind) else { return false }
        if repositories.isEmpty, modules.isEmpty { return true }
        if let repository = event.details.repository {
            return repositories.contains { $0.matches(repository) }
        }
        return event.details.module.map { module in modules.contains { $0.matches(module) } } ?? false
    }
}
