import OCI
import Prefetch
import Support

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// Selects tags of a repository: `till:4.*`, `till:>=4.2,<5` or `till:^4.2,newest=3` (docs/fleet.md).
package struct TagSelector: Sendable {
    private enum Condition: Sendable {
        case pattern(TextPattern)
        case atLeast([Int])
        case below([Int])
    }

    static let matchLimit = 100

    /// The name before the colon.
    package let repository: String
    private var conditions: [Condition] = []
    private var newest: Int?

    /// Returns nil for a name with a plain tag or none.
    /// - Throws: `CommandFailure.usage`.
    package init?(_ text: String) throws(CommandFailure) {
        guard let colon = text.lastIndex(of: ":"), !text[colon...].contains("/"),
            text[colon...].utf8.contains(where: "*?<>=^~,".utf8.contains)
        else { return nil }
        repository = String(text[..<colon])
        for term in text[colon...].dropFirst().split(separator: ",", omittingEmptySubsequences: false) {
            guard add(term) else {
                throw CommandFailure(
                    .usage,
                    "\(text): invalid tag selector \(QuotedText(String(term))); use terms such as 4.*, >=4.2, <5, ^4.2, ~4.2 "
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
            conditions.append(.pattern(TextPattern(String(term))))
            return (try? Tag(String(term.map { "*?".contains($0) ? "x" : $0 }))) != nil
        }
        guard let version = Self.version(term.dropFirst(sign.count)) else { return false }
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

    /// Parses up to four numbers, separated by dots, after an optional `v`.
    private static func version(_ text: Substring) -> [Int]? {
        let parts = (text.hasPrefix("v") ? text.dropFirst() : text).split(
            separator: ".", omittingEmptySubsequences: false)
        let numbers = parts.compactMap {
            $0.utf8.allSatisfy { (0x30...0x39).contains($0) } && $0.count < 16 ? Int($0) : nil
        }
        return numbers.count == parts.count && parts.count <= 4 ? numbers : nil
    }

    /// Returns the matching tags, oldest first. Tags are ordered as versions, because registries list no dates.
    package func select(from tags: [String]) -> [Tag] {
        func padded(_ version: [Int]) -> [Int] { (version + [0, 0, 0]).prefix(4).map(\.self) }
        let matching = Set(tags.compactMap { try? Tag($0) }).filter { tag in
            let version = Self.version(tag.text[...]).map(padded)
            return !tag.isOfDigest
                && conditions.allSatisfy { condition in
                    switch condition {
                    case .pattern(let pattern): pattern.matches(tag.text)
                    case .atLeast(let bound):
                        version.map { !$0.lexicographicallyPrecedes(padded(bound)) } ?? false
                    case .below(let bound): version?.lexicographicallyPrecedes(padded(bound)) ?? false
                    }
                }
        }
        let ordered = matching.map { (Self.sortKey($0.text), $0) }.sorted {
            $0.0.lexicographicallyPrecedes($1.0)
        }
        return ordered.suffix(newest ?? .max).map(\.1)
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
    /// - Parameter get: returns the body of a successful response of the node.
    package func images(of repository: Repository, get: (_ target: String) async throws -> [UInt8])
        async throws
        -> [ImageReference]
    {
        struct List: Decodable { var tags: [String]? }
        let all = try JSONDecoder().decode(
            List.self, from: Data(try await get(repository.requestTarget("tags/list"))))
        let tags = select(from: all.tags ?? [])
        guard (1...Self.matchLimit).contains(tags.count) else {
            throw Prefetcher.Failure(
                tags.isEmpty
                    ? "none of the repository's \(all.tags?.count ?? 0) tags matches"
                    : "\(tags.count) tags match, more than \(Self.matchLimit); add a term such as newest=3")
        }
        return tags.map { ImageReference(repository, tag: $0, digest: nil) }
    }
}

extension Prefetcher {
    /// Returns the image with this name, or the images that it selects.
    package func images(selectedBy name: String) async throws -> [ImageReference] {
        guard let selector = try TagSelector(name) else { return [try directory.image(parsing: name)] }
        return try await selector.images(of: try directory.image(parsing: selector.repository).repository) {
            try await fetcher.get($0, keeping: 64 << 20, revalidates: true).body
        }
    }
}
