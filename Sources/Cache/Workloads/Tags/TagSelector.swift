import OCI
import Prefetch
import Support

/// Selects tags of a repository: `till:4.*`, `till:>=4.2,<5` or `till:^4.2,newest=3` (docs/images.md).
package struct TagSelector: Sendable {
    private enum Condition: Sendable {
        case atLeast([Int])
        case below([Int])
    }

    static let matchLimit = 100
    private static let termLimit = 16

    /// The name before the colon.
    package let repository: String
    private var conditions: [Condition] = []
    private var patterns: [TextPattern] = []
    /// The versions that the ranges name.
    private var bounds: [TagVersion] = []
    private var newest: Int?

    /// Returns nil for a name with a plain tag or none.
    /// - Throws: `CommandFailure.usage`.
    package init?(_ text: String) throws(CommandFailure) {
        guard let colon = text.lastIndex(of: ":"), !text[colon...].contains("/"),
            text[colon...].utf8.contains(where: "*?<>=^~,".utf8.contains)
        else { return nil }
        repository = String(text[..<colon])
        let terms = text[colon...].dropFirst().split(separator: ",", omittingEmptySubsequences: false)
        guard terms.count <= Self.termLimit else {
            throw CommandFailure(.usage, "a tag selector has more than \(Self.termLimit) terms")
        }
        for term in terms {
            guard add(term) else {
                throw CommandFailure(
                    .usage,
                    "\(text): invalid tag selector \(QuotedText(String(term))); use terms such as 4.*, *-alpine, >=4.2, <5, ^4.2, ~4.2 "
                        + "or newest=3, separated by commas")
            }
        }
    }

    private mutating func add(_ term: Substring) -> Bool {
        if term.hasPrefix("newest=") {
            newest = Int(term.dropFirst(7))
            return (1...Self.matchLimit).contains(newest ?? 0)
        }
        let sign = term.prefix { "<>=^~".contains($0) }
        guard !sign.isEmpty else {
            patterns.append(TextPattern(String(term)))
            return (try? Tag(String(term.map { "*?".contains($0) ? "x" : $0 }))) != nil
        }
        guard let bound = TagVersion(term.dropFirst(sign.count)), bound.suffix.isEmpty else { return false }
        bounds.append(bound)
        let version = bound.numbers
        func successor(at index: Int) -> [Int] { version[..<index] + [version[index] + 1] }
        let last = version.count - 1
        switch sign {
        case ">=": conditions += [.atLeast(version)]
        case ">": conditions += [.atLeast(successor(at: last))]
        case "<": conditions += [.below(version)]
        case "<=": conditions += [.below(successor(at: last))]
        case "=": conditions += [.atLeast(version), .below(successor(at: last))]
        case "^":
            conditions += [.atLeast(version), .below(successor(at: version.firstIndex { $0 > 0 } ?? last))]
        case "~": conditions += [.atLeast(version), .below(successor(at: min(1, last)))]
        default: return false
        }
        return true
    }

    /// Returns the matching tags, oldest first. Tags are ordered as versions, because registries list no dates.
    package func select(from names: [String]) -> [Tag] {
        let tags = Set(names.compactMap { try? Tag($0) }).filter { !$0.isOfDigest }
            .map { (tag: $0, version: TagVersion($0.text[...])) }
        let targets = TagVersion.floatingTargets(among: tags.compactMap(\.version))
        let named = tags.filter { entry in patterns.allSatisfy { $0.matches(entry.tag.text) } }
        let mainKind = named.filter { wantsSuffix(of: $0.tag, $0.version) }.compactMap(
            \.version?.kind.rawValue
        ).max()
        var matches: [(tag: Tag, release: String, key: [UInt8])] = []
        for (tag, version) in named {
            let target = version.map { targets[$0.text] ?? $0 }
            if !bounds.isEmpty {
                guard let version, let target, isInRange(version), isInRange(target),
                    wantsSuffix(of: tag, version),
                    version.kind.rawValue == mainKind || bounds.contains(where: version.sharesScheme)
                else { continue }
            }
            let release = target?.text ?? tag.text
            // A range has already excluded the other numbering schemes.
            let rank = bounds.isEmpty ? TagVersion.rank(of: tag.text) : 0
            matches.append((tag, release, [rank] + Self.sortKey(release) + Self.sortKey(tag.text)))
        }
        matches.sort { $0.key.lexicographicallyPrecedes($1.key) }
        guard let newest else { return matches.map(\.tag) }
        // Of a release's tags, the most specific one sorts last.
        var releases: Set<String> = []
        return matches.reversed().filter { releases.insert($0.release).inserted }.prefix(newest).reversed()
            .map(\.tag)
    }

    private func isInRange(_ version: TagVersion) -> Bool {
        conditions.allSatisfy { condition in
            switch condition {
            case .atLeast(let bound): !version.isBelow(bound)
            case .below(let bound): version.isBelow(bound)
            }
        }
    }

    /// Whether the tag has no suffix, or one that a pattern asks for. A prerelease must be asked for by its word.
    private func wantsSuffix(of tag: Tag, _ version: TagVersion?) -> Bool {
        guard let version, !version.suffix.isEmpty else { return true }
        let plain = String(tag.text.dropLast(version.suffix.count))
        return patterns.contains { !$0.matches(plain) }
            && version.prereleaseWords.allSatisfy { word in
                patterns.contains { $0.text.lowercased().contains(word) }
            }
    }

    /// Numbers sort by their value, and 4.2-rc1 before 4.2 before 4.2.1.
    private static func sortKey(_ tag: String) -> [UInt8] {
        let name = tag.utf8.drop { $0 == UInt8(ascii: "v") }
        var (key, digits) = ([UInt8](), [UInt8]())
        for byte in name + [UInt8(ascii: ",")] {
            if (0x30...0x39).contains(byte) {
                if !digits.isEmpty || byte != 0x30 { digits.append(byte) }
                continue
            }
            key += [UInt8(digits.count)] + digits + [byte == UInt8(ascii: "-") ? 0 : byte]
            digits = []
        }
        return key + tag.utf8
    }

    /// Returns the selected images of a repository.
    package func images(of repository: Repository, from content: any ContentService) async throws
        -> [ImageReference]
    {
        let all = try await content.tags(of: repository, options: FetchOptions(revalidates: true))
        let tags = select(from: all)
        guard (1...Self.matchLimit).contains(tags.count) else {
            throw ContentFailure(
                tags.isEmpty ? .notFound : .invalid,
                tags.isEmpty
                    ? "none of the repository's \(all.count) tags matches"
                    : "\(tags.count) tags match, more than \(Self.matchLimit); add a term such as newest=3")
        }
        return tags.map { ImageReference(repository, tag: $0, digest: nil) }
    }

    /// Returns the message that tells the user which tags a selector chose.
    package static func note(_ selector: String, chose images: [ImageReference]) -> String {
        "\(selector) selects \(images.compactMap(\.tag?.text).joined(separator: ", "))"
    }
}

extension Prefetcher {
    /// Returns the image with this name, or the images that it selects.
    package func images(selectedBy name: String) async throws -> [ImageReference] {
        guard let selector = try TagSelector(name) else { return [try directory.image(parsing: name)] }
        return try await selector.images(
            of: try directory.image(parsing: selector.repository).repository, from: content)
    }
}
