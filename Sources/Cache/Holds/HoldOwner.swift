/// The feature or command that keeps content from being evicted or deleted (docs/hosting/hosting.md).
package enum HoldOwner: Hashable, Sendable {
    /// `edgenode pin`, and every pin without a recorded owner.
    case `operator`
    /// `edgenode warm --pin`.
    case warmCommand
    /// A `[[warm]]` list with `pin = true`.
    case warmList(String)
    case keep
    /// A rollout that the node has installed or is installing.
    case rollout(String)
    /// The revisions of a rollout that the head office can roll back to.
    case publishedRollout(String)
    case vulnerabilityDatabase
    /// A site's report, which does not say which feature uses a name.
    case site
    /// An owner that a later release has stored.
    case unknown(String)

    /// Whether `edgenode unpin` ends the owner's holds. The other owners release their own.
    package var isUnpinnable: Bool {
        switch self {
        case .operator, .warmCommand, .warmList: true
        case .keep, .rollout, .publishedRollout, .vulnerabilityDatabase, .site, .unknown: false
        }
    }
}

extension HoldOwner: Codable, CustomStringConvertible {
    /// The owner's name in messages, JSON, `pins.json` and the hosted log. It must never change.
    package var description: String {
        switch self {
        case .operator: "an operator"
        case .warmCommand: "warm --pin"
        case .warmList(let name): "[[warm]] \(name)"
        case .keep: "[keep]"
        case .rollout(let name): "rollout \(name)"
        case .publishedRollout(let name): "published rollout \(name)"
        case .vulnerabilityDatabase: "vulnerability database"
        case .site: "a rollout or [keep]"
        case .unknown(let text): text
        }
    }

    package init(_ text: String) {
        for owner in [Self.warmList, Self.rollout, Self.publishedRollout] {
            let prefix = owner("").description.utf8
            if text.utf8.starts(with: prefix) {
                self = owner(String(decoding: text.utf8.dropFirst(prefix.count), as: UTF8.self))
                return
            }
        }
        let unnamed: [Self] = [.operator, .warmCommand, .keep, .vulnerabilityDatabase, .site]
        self = unnamed.first { $0.description == text } ?? .unknown(text)
    }

    package init(from decoder: any Decoder) throws { self.init(try String(from: decoder)) }

    package func encode(to encoder: any Encoder) throws { try description.encode(to: encoder) }
}
