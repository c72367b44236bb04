internal import FoundationEssentials
package import OCI
package import StatusReport
internal import Support

/// Decides whether an empty client can pull an image or module through the site's nodes without their upstreams, and
/// whether it still can after the loss of any one node (docs/reference/copies.md, "Offline states").
package struct OfflineRule: Sendable {
    /// A node whose holdings are known.
    package struct Member: Hashable, Sendable {
        package var name: String
        /// Whether the other members trust its statement on its own.
        package var isTrusted: Bool
        package var mayHavePrivate: Bool
        /// The bytes that it can give to copies. Nil if it makes and accepts none.
        package var room: Int64?

        package init(name: String, isTrusted: Bool, mayHavePrivate: Bool) {
            self.name = name
            self.isTrusted = isTrusted
            self.mayHavePrivate = mayHavePrivate
        }
    }

    package struct Verdict: Sendable {
        package var item: OfflineItem
        /// The names of the manifests, blobs and zips that the site lacks.
        package var missing: [PartKey]
    }

    /// What the site has of a unit, or of one platform of an image.
    struct Finding {
        var redundancy: Redundancy
        /// What is wrong, if anything.
        var reason: String?
        /// Whether the site has some of the content itself, and not only its description.
        var isBegun = false
        /// Whether the site has a configuration or layer that only a download of this image can have brought.
        var hasOwnBlob = false
        var missing: [PartKey] = []
        var platforms: [String] = []
        /// The platforms that `warm` must fetch.
        var lackingPlatforms: [String] = []

        static func lacking(_ reason: String, isBegun: Bool = false, missing: [PartKey] = []) -> Finding {
            Finding(redundancy: .missing, reason: reason, isBegun: isBegun, missing: missing)
        }
    }

    /// The reason why a member is unknown if its release cannot answer.
    static let olderRelease = "older release"

    let contents: ZoneContents
    /// By their numbers in `contents`.
    let members: [Member]
    /// The live members whose holdings are not known.
    package let unknown: [NodeStatus.Survival.Unknown]
    /// The platform that `warm` fetches by default.
    private let defaultPlatform: Platform
    let proofs: ProofTable

    package init(
        _ contents: ZoneContents, members: [Member], unknown: [NodeStatus.Survival.Unknown] = [],
        defaultPlatform: Platform
    ) {
        self.contents = contents
        self.members = members
        self.unknown = unknown
        self.defaultPlatform = defaultPlatform
        proofs = ProofTable(contents)
    }

    /// Returns the verdicts on all of the site's units: images first, in the order of their names.
    /// - Parameter now: milliseconds since 1970.
    package func verdicts(at now: Int64) -> [Verdict] {
        contents.units.map { verdict(on: $0, at: now) }.sorted {
            $0.item.kind == $1.item.kind ? $0.item.name < $1.item.name : $0.item.kind == .image
        }
    }

    /// - Parameter platforms: those that an image is needed for. Without any, those that were pulled.
    package func verdict(on unit: ContentUnit, for platforms: [Platform] = [], at now: Int64) -> Verdict {
        let finding =
            switch unit {
            case .tag: finding(ofTag: unit, for: platforms)
            case .digest(let repository, let digest)
            where contents.manifests[PartKey(digest, in: repository)] == nil:
                absence(for: platforms)
            case .digest(let repository, let digest): finding(ofImage: digest, in: repository, for: platforms)
            case .module(let name): finding(ofModule: name, needsZip: true)
            case .goMod(let name): finding(ofModule: name, needsZip: false)
            }
        var item = item(unit, finding)
        var use = contents.use(of: unit)
        // Manifests are fetched by digest to plan a download, also through parents, and the download may never follow.
        if case .digest = unit, !finding.redundancy.isPresent, !finding.hasOwnBlob { use.time = nil }
        item.isPrivate = use.isPrivate
        item.lastUsed = use.time.map { Date(timeIntervalSince1970: Double(min($0, now)) / 1000) }
        item.isInUse = use.time.map { now - $0 <= Int64(NodeStatus.Offline.daysInUse) * 86_400_000 } ?? false
        return Verdict(item: item, missing: finding.missing)
    }

    /// Returns what the rule says about a unit of which the site has nothing.
    package func absent(_ unit: ContentUnit, for platforms: [Platform] = []) -> OfflineItem {
        item(unit, absence(for: platforms))
    }

    func absence(for platforms: [Platform] = []) -> Finding {
        var finding = Finding.lacking("not cached in this site")
        finding.lackingPlatforms = platforms.map(\.description)
        return finding
    }

    private func item(_ unit: ContentUnit, _ finding: Finding) -> OfflineItem {
        var item = OfflineItem(unit.isImage ? .image : .module, unit.name, .safe)
        item.platforms = finding.platforms
        var reasons = [finding.reason].compactMap(\.self)
        if let essential = finding.redundancy.essential {
            if !essential.isEmpty {
                item.state = .available
                reasons.append("depends on \(names(of: essential))")
            }
        } else if unknown.isEmpty {
            item.state = finding.isBegun ? .incomplete : .unavailable
            item.remedy = warmCommand(unit, platforms: finding.lackingPlatforms)
        } else {
            item.state = .unknown
        }
        if item.state != .safe, !unknown.isEmpty { reasons.append("unknown for \(unknown.words)") }
        item.reason = reasons.isEmpty ? nil : reasons.joined(separator: "; ")
        return item
    }

    private func warmCommand(_ unit: ContentUnit, platforms: [String]) -> String {
        var words = ["edgenode", "warm", unit.name]
        if case .goMod(let name) = unit { words[2] = name }
        if platforms != [defaultPlatform.description] { words += platforms.flatMap { ["--platform", $0] } }
        return words.map(ShellText.argument).joined(separator: " ")
    }

    func names(of nodes: some Sequence<Int>) -> String {
        Set(nodes).map { members[$0].name }.sorted().joined(separator: " and ")
    }

    /// Returns whether every member accepts a name from these holders, as `StatementRules` demands.
    func acceptance(by holders: [(node: Int, authority: Holding.Authority)], isPrivate: Bool) -> Redundancy {
        func suffices(without lost: Int?) -> Bool {
            let left = holders.filter { $0.node != lost && $0.authority != .unverified }
            if left.contains(where: { members[$0.node].isTrusted || $0.authority == .hosted }) { return true }
            if Set(left.filter { $0.authority == .firstHand }.map(\.node)).count >= 2 { return true }
            // A member that may not read the name is not meant to serve it.
            let readers = members.indices.filter { $0 != lost && (!isPrivate || members[$0].mayHavePrivate) }
            return !left.isEmpty && readers.allSatisfy { reader in left.contains { $0.node == reader } }
        }
        guard suffices(without: nil) else { return .missing }
        return Redundancy(essential: Set(holders.map(\.node).filter { !suffices(without: $0) }))
    }

    func distrust(of noun: String, at nodes: [Int]) -> Finding {
        .lacking("the other nodes do not trust \(names(of: nodes)) for the \(noun)")
    }
}
