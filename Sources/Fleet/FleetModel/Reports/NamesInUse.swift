import OCI
import Support

/// The images that a site runs, as patterns such as `site/app:1.4`. A list that is too long for a report
/// is widened to whole repositories and then to whole registries, so it never omits an image.
package struct NamesInUse: Sendable, Equatable {
    private static let (byteLimit, countLimit, nameLimit) = (2800, 1024, 512)
    private static let digestLength = "@sha256:".count + 12

    /// Sorted.
    package private(set) var patterns: [String]

    package init(_ names: some Sequence<String>) {
        let shortened = names.map { name in
            name.firstIndex(of: "@").map { "\(name[..<$0])\(name[$0...].prefix(Self.digestLength))*" } ?? name
        }
        patterns = Set(shortened).sorted()
        widen { Self.repository(of: $0) }
        widen { $0.prefix { $0 != "/" } + "/" }
    }

    /// Returns the patterns for each of the repositories that has any. None of them matches another repository.
    package func patterns(in repositories: [Repository]) -> [(Repository, [String])] {
        let groups = Dictionary(grouping: patterns, by: Self.repository)
        return repositories.compactMap { repository in
            let name = "\(repository)"
            let isWhole =
                groups["\(repository.registry)/"] != nil
                || groups[name]?.contains { $0.hasPrefix(name + "*") } == true
            return (isWhole ? [name + ":*", name + "@*"] : groups[name]).map { (repository, $0) }
        }
    }

    /// Returns the repository in a pattern, or its registry and a slash.
    private static func repository(of pattern: String) -> String {
        let registry = pattern.prefix { $0 != "/" }
        return String(registry + pattern.dropFirst(registry.count).prefix { !":@*".contains($0) })
    }

    /// Replaces the largest groups of patterns by one wildcard each, until the list fits.
    private mutating func widen(to prefix: (String) -> String) {
        if fits { return }
        let groups = Dictionary(grouping: patterns, by: prefix)
            .sorted { ($1.value.count, $0.key) < ($0.value.count, $1.key) }
        func widened(_ count: Int) -> NamesInUse {
            var list = self
            let wildcards = groups[..<count].map { $0.key + "*" }
            list.patterns = (wildcards + groups[count...].flatMap(\.value)).sorted()
            return list
        }
        // A wildcard takes no more space than the tags or digests that it replaces, so bisection applies.
        self = widened(groups.indices.partitioningIndex { widened($0).fits })
    }

    private var fits: Bool {
        var writer = WireWriter()
        write(to: &writer)
        return writer.count <= Self.byteLimit
    }

    func write(to writer: inout WireWriter) {
        writer.writeNumber(patterns.count)
        for (last, pattern) in zip([""] + patterns, patterns) {
            let shared = zip(last.utf8, pattern.utf8).prefix { $0 == $1 }.count
            writer.writeNumber(shared)
            writer.writeText(String(decoding: pattern.utf8.dropFirst(shared), as: UTF8.self))
        }
    }

    init(from reader: inout WireReader) throws(WireError) {
        patterns = []
        for _ in 0..<(try reader.readCount(limit: Self.countLimit)) {
            let last = (patterns.last ?? "").utf8
            let shared = try reader.readCount(limit: last.count)
            let rest = try reader.readText(limit: Self.nameLimit - shared)
            guard rest.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f && $0 != UInt8(ascii: "'") }) else {
                throw .malformed("the report has an invalid image name")
            }
            patterns.append(String(decoding: last.prefix(shared), as: UTF8.self) + rest)
        }
    }
}
