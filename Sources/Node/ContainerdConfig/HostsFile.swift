import Glibc
import NodeConfig
import Support

/// A `hosts.toml`, split into the administrator's lines and the block that edgenode manages.
///
/// The block is the only record of the change. Removing it restores the file byte for byte and keeps later edits.
struct HostsFile {
    private static let modeComment = "# Without this block, the file has the mode "

    private let file: MarkedFile
    /// The trimmed lines between the markers, or nil if there are no markers.
    let block: [String]?

    init(_ bytes: [UInt8]) throws {
        let markers = MarkedFile.Markers.chart
        guard let parts = MarkedFile(bytes, markers: markers).removingBlocks() else {
            throw CommandFailure(
                .badData, "the lines \"\(markers.begin)\" and \"\(markers.end)\" are not paired")
        }
        file = parts.original
        block = parts.removed
    }

    /// The mode that the file had before the block got a secret.
    var originalMode: mode_t? {
        block?.first { $0.hasPrefix(Self.modeComment) }
            .flatMap { mode_t($0.dropFirst(Self.modeComment.count).dropLast(), radix: 8) }.map { $0 & 0o777 }
    }

    /// Returns the line of the block that `originalMode` reads.
    static func comment(originalMode: mode_t) -> String { "\(modeComment)\(String(originalMode, radix: 8))." }

    /// The file without the block.
    var original: [UInt8] { file.bytes }

    /// The file without the mirrors. If the administrator has added to a file that edgenode created, it still hides the
    /// certificate files, so the keys that list them stay.
    var restored: [UInt8] {
        let keys = (block ?? []).filter { $0.hasPrefix("ca = [") || $0.hasPrefix("client = [") }
        let bytes = keys.flatMap { ($0 + "\n").utf8 } + original
        return original.isEmpty || (try? TOMLNode(bytes: bytes)) == nil ? original : bytes
    }

    /// Returns the file with a new block, which precedes the other mirrors.
    /// - Parameters:
    ///   - certificates: the top-level keys for the certificate files that containerd uses if there is no `hosts.toml`.
    ///   - comments: more lines for the block.
    ///   - proofs: the proofs of logins, which containerd sends to the mirrors.
    func adding(
        _ mirrors: [MirrorEndpoint], caFile: String?, certificates: [(key: String, line: String)],
        comments: [String],
        proofs: [String]
    ) throws -> [UInt8] {
        let editor = try HostsEditor(file)
        var added = ["# Managed by the edgenode pod. Changes inside this block are overwritten."] + comments
        for (key, line) in certificates where editor.keys[key] == nil {
            if original.isEmpty || block?.contains(where: { $0.hasPrefix("\(key) = [") }) == true {
                added.append(line)
            }
        }
        added += mirrors.filter { !editor.hosts.keys.contains(where: $0.matches) }.flatMap {
            $0.table(caFile: caFile, proofs: proofs)
        }
        return try editor.adding(added) { url in mirrors.contains { $0.matches(url) } }
    }

    /// Whether the administrator's lines refer to one of the mirrors.
    func refers(to mirrors: [MirrorEndpoint]) -> Bool {
        let root = (try? TOMLNode(bytes: original))?.members ?? [:]
        let urls = Array((root["host"]?.members ?? [:]).keys) + [root["server"]?.stringValue ?? ""]
        return mirrors.contains { urls.contains(where: $0.matches) }
    }

    /// Whether `edgenode client-config` wrote the file for these mirrors, and it has no other settings.
    func isFromClientConfig(
        at path: String, for mirrors: [MirrorEndpoint], certificates: [(key: String, line: String)]
    )
        -> Bool
    {
        let lines = file.trimmedLines
        guard lines.first == "# \(path)", refers(to: mirrors),
            let root = (try? TOMLNode(bytes: original))?.members
        else { return false }
        let implied = certificates.filter { lines.contains($0.line) }
        return Set(root.keys).subtracting(implied.map(\.key)).isSubset(of: [
            "server", "capabilities", "override_path", "dial_timeout", "host",
        ])
            && (root["host"]?.members ?? [:]).keys.allSatisfy { url in mirrors.contains { $0.matches(url) } }
    }
}
