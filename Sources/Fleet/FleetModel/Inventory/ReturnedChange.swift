import Gossip
import NodeTrust
import Support

/// A change that a site has returned to the head office, and that an operator has to approve or reject
/// (Sources/Hosted/backup.md). One of the optional fields is set until then, and none afterwards.
package struct ReturnedChange: Codable, Sendable, Equatable {
    /// The write of a distributed setting, or of a field of a site.
    struct Setting: Codable, Sendable, Equatable {
        let id: String
        let write: Inventory.Entry<Inventory.Field>
    }

    /// Another CA for a site whose clients already trust one.
    struct Authority: Codable, Sendable, Equatable {
        let site: String
        let record: Inventory.Entry<SiteAuthority>
    }

    package struct List: Codable, Sendable, Equatable {
        package let name: String
        package let serial: UInt64
        let summary: String
        /// The `SignedRollout` in base64url.
        package let signed: String
    }

    /// The node that returned the change first, such as `oslo-1 of shop-oslo`.
    package let source: String
    var setting: Setting?
    var authority: Authority?
    var removal: Removal?
    package internal(set) var list: List?

    init(from source: String) { self.source = source }

    package init(_ signed: SignedRollout, from source: String) {
        let rollout = signed.rollout
        self.source = source
        list = List(
            name: rollout.name, serial: rollout.serial, summary: Self.summary(of: rollout),
            signed: Base64URL.encode(signed.bytes))
    }

    /// The same for every node that returns the change, so that one decision holds for all of them.
    package var id: String {
        if let list { return Self.id(ofList: list.name, serial: list.serial) }
        let parts = [
            setting.map { JSONCoding.canonical($0) }, authority.map { JSONCoding.canonical($0) },
            removal.map { Array("\($0.kind.rawValue) \($0.id)".utf8) },
        ]
        return Self.id(hashing: parts.flatMap { $0 ?? [] })
    }

    package static func id(ofList name: String, serial: UInt64) -> String {
        id(hashing: Array("rollout \(name) \(serial)".utf8))
    }

    private static func id(hashing bytes: [UInt8]) -> String {
        Hex.encode(Array(SHA256.hash(bytes).prefix(6)))
    }

    /// Approximately the bytes that the change takes in the inventory.
    var size: Int { 2048 + (list?.signed.utf8.count ?? setting?.write.value.text?.utf8.count ?? 0) }

    private static func summary(of rollout: Rollout) -> String {
        guard !rollout.removed else { return "remove the rollout \(rollout.name)" }
        func text(of revision: Rollout) -> String {
            let content = revision.content
            var parts = content.images.map(\.text)
            if !content.files.isEmpty { parts.append(pluralize(content.files.count, "module file")) }
            if let settings = content.settings { parts.append("the settings \(settings)") }
            let targets = revision.delivery.targets.map(\.rawValue).joined(separator: " ")
            return "revision \(revision.revision) for \(targets) with \(parts.joined(separator: ", "))"
        }
        // The sites that are no canaries install the released revision.
        let revisions = rollout.promoted ? [rollout] : [rollout.releasedRevision, rollout].compactMap(\.self)
        return "rollout \(rollout.name): " + revisions.map(text).joined(separator: "; then to its canaries ")
    }
}
