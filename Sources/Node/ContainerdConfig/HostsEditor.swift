import NodeConfig
import Support

/// Adds mirrors to a `hosts.toml`, for both the Helm chart's sidecar and `edgenode clients configure`.
package struct HostsEditor {
    /// The capabilities of a node, which accepts no push for another registry.
    package static let mirrorCapabilities = ["pull", "resolve"]
    private static let byteOrderMark: [UInt8] = [0xef, 0xbb, 0xbf]

    private let file: MarkedFile
    /// The top-level keys of the user's file.
    package let keys: [String: TOMLNode]

    /// - Parameter file: the user's file, without edgenode's blocks.
    package init(_ file: MarkedFile) throws {
        guard !file.bytes.starts(with: Self.byteOrderMark) else {
            throw CommandFailure(
                .badData, "the file starts with a byte order mark, which containerd 2 rejects")
        }
        self.file = file
        keys = try TOMLNode(bytes: file.bytes).members
    }

    /// The user's `[host."URL"]` tables.
    package var hosts: [String: TOMLNode] { keys["host"]?.members ?? [:] }

    /// Returns the file with a block before the user's mirrors, because clients try the hosts in the order of the file.
    /// - Parameters:
    ///   - topLevel: lines for a second block, at the start of the file.
    ///   - isNode: whether a host of the user's is a node, which may stay before the block.
    package func adding(_ block: [String], topLevel: [String] = [], isNode: (String) -> Bool = { _ in false })
        throws(CommandFailure) -> [UInt8]
    {
        let position = hosts.filter { !isNode($0.key) }.values.compactMap(\.line).min().map { $0 - 1 }
        var edited = file
        edited.insert(block, at: position)
        if !topLevel.isEmpty { edited.insert(topLevel, at: 0) }
        // Anywhere but before a table header, the block would capture the keys that follow it.
        let precedesTable = position.map { file.trimmedLines.dropFirst($0).first?.hasPrefix("[") == true }
        guard precedesTable != false, (try? TOMLNode(bytes: edited.bytes)) != nil else {
            throw CommandFailure(.badData, "each mirror must be a [host.\"URL\"] table")
        }
        return edited.bytes
    }

    /// Returns the first lines of a host's table.
    package static func table(for url: String, capabilities: [String] = mirrorCapabilities) -> [String] {
        ["[host.\(StringLiteral.quoted(url))]", "  capabilities = \(list(capabilities))"]
    }

    /// Returns the lines that name certificate files in Docker's layout, which a new `hosts.toml` would hide.
    package static func certificateKeys(for paths: [String]) -> [(key: String, line: String)] {
        let authorities = paths.filter { $0.hasSuffix(".crt") }.map(StringLiteral.quoted)
        let pairs = paths.filter { $0.hasSuffix(".cert") }.map { certificate in
            let key = "\(certificate.dropLast("cert".count))key"
            return list([certificate, paths.contains(key) ? key : certificate])
        }
        return [("ca", authorities), ("client", pairs)].filter { !$1.isEmpty }.map { key, items in
            (key, "\(key) = [\(items.joined(separator: ", "))]")
        }
    }

    /// Returns a TOML array of strings.
    package static func list(_ texts: [String]) -> String {
        "[" + texts.map(StringLiteral.quoted).joined(separator: ", ") + "]"
    }
}
