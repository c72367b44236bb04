import Access
import GoModule
import Prefetch
import Support

import struct FoundationEssentials.Date

/// Hides versions and tags until the node has known them for a while. The times that they carry are set by their authors.
struct AgeCheck: ContentCheck {
    let minimum: Duration
    let firstSeen: FirstSeenLog
    let source: Watched<Prefetcher?>

    func verdict(on content: PolicyContent) -> PolicyDecision {
        switch content {
        // Signatures are checked by the signature rules.
        case .manifest(_, let tag?, _) where Self.isAttachment(tag.text),
            .tag(_, let tag) where Self.isAttachment(tag.text):
            return .now(.allow)
        case .manifest(let repository, let tag?, let digest):
            _ = firstSeen.time(of: "\(repository):\(tag)", isSeen: true)
            return .now(verdict(on: "\(repository):\(tag)@\(digest)", isSeen: true))
        case .tag(let repository, let tag): return .now(verdict(on: "\(repository):\(tag)", isSeen: true))
        case .version(let module): return .now(verdict(on: "\(module)", isSeen: true))
        case .zip(let module):
            if firstSeen.time(of: "\(module)", isSeen: false) != nil {
                return .now(verdict(on: "\(module)", isSeen: false))
            }
            // A request for a version that does not exist yet must not start its clock.
            return .later {
                let info = try? await source.value?.content.ensure(
                    .go(.info(module.path, VersionQuery(module.version).asked(of: module.path))),
                    options: FetchOptions(priority: .client))
                return verdict(on: "\(module)", isSeen: info != nil)
            }
        case .manifest, .blob: return .now(.allow)
        }
    }

    /// Whether a tag is named after a digest, as those of signatures and referrers are.
    private static func isAttachment(_ tag: String) -> Bool {
        tag.hasPrefix("sha256-")
            && (try? Digest(parsing: "sha256:" + tag.dropFirst(7).prefix { $0 != "." })) != nil
    }

    private func verdict(on name: String, isSeen: Bool) -> PolicyVerdict {
        guard let time = firstSeen.time(of: name, isSeen: isSeen) else {
            return .deny(reason: "\(name) must have a minimum age, but the node has not seen it yet")
        }
        let due = Date(timeIntervalSince1970: Double(time) + minimum / .seconds(1))
        return due <= .now
            ? .allow
            : .deny(
                reason: "\(name) is new to this node, and reaches the minimum age at \(due.ISO8601Format())")
    }
}
