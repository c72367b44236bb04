import GoModule

/// Parses and builds `@v/list` bodies. While the upstream is unreachable, its last list is merged with the
/// cached versions.
package enum VersionList {
    /// - Parameters:
    ///   - last: the upstream's last response, or nil if there is none.
    ///   - cached: the versions with a cached zip. Pseudo-versions are omitted, as the protocol requires.
    /// - Returns: `last` unchanged if there is nothing to add, otherwise one version per line in order of
    ///   precedence, or nil if nothing is known.
    package static func joined(last: [UInt8]?, cached: [ModuleVersion]) -> [UInt8]? {
        let listed = Set(versions(in: last ?? []))
        let added = Set(cached.filter { !$0.isPseudo && !listed.contains($0) })
        if added.isEmpty { return last }
        return bytes(listed.union(added).sorted())
    }

    /// Returns the version at the start of a line. Some proxies append a timestamp.
    package static func version(in line: ArraySlice<UInt8>) -> ModuleVersion? {
        guard line.first == UInt8(ascii: "v") else { return nil }
        let word = line.prefix { $0 != UInt8(ascii: " ") && $0 != UInt8(ascii: "\r") }
        return try? ModuleVersion(String(decoding: word, as: UTF8.self))
    }

    /// Returns the version that the go command considers the newest.
    /// - Parameter prefix: restricts the choice to versions matching a query such as `v1` or `v1.2`.
    package static func newest(in list: [UInt8], beginningWith prefix: String? = nil) -> ModuleVersion? {
        newest(of: versions(in: list).filter { $0.text.hasPrefix(prefix.map { "\($0)." } ?? "") })
    }

    /// Returns the newest version by the rules of the go command (golang.org/ref/mod, "Version queries").
    package static func newest(of versions: [ModuleVersion]) -> ModuleVersion? {
        func last(_ isWanted: (ModuleVersion) -> Bool) -> ModuleVersion? { versions.filter(isWanted).max() }
        return last { !$0.isPrerelease && !$0.isIncompatible } ?? last { !$0.isPrerelease }
            ?? last { !$0.isPseudo } ?? last { _ in true }
    }

    package static func versions(in list: [UInt8]) -> [ModuleVersion] {
        Lines(list).compactMap { version(in: $0) }
    }

    /// Encodes one version per line.
    package static func bytes(_ versions: [ModuleVersion]) -> [UInt8] {
        versions.flatMap { Array($0.text.utf8) + [UInt8(ascii: "\n")] }
    }
}
