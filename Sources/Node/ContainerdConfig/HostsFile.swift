import Glibc
import NodeConfig
import Support

/// A `hosts.toml`, split into the administrator's lines and the block that edgenode manages.
///
/// The block is the only record of the change. Removing it restores the file byte for byte and keeps later edits.
struct HostsFile {
    private static let (begin, end) = ("# BEGIN edgenode", "# END edgenode")
    private static let modeComment = "# Without this block, the file has the mode "
    private static let newline = UInt8(ascii: "\n")

    private var lines: [ArraySlice<UInt8>] = []
    /// The trimmed lines between the markers, or nil if there are no markers.
    private(set) var block: [String]?

    init(_ bytes: [UInt8]) throws {
        let unpaired = CommandFailure(
            .badData, "the lines \"\(Self.begin)\" and \"\(Self.end)\" are not paired")
        var isInside = false
        for line in bytes.split(separator: Self.newline, omittingEmptySubsequences: false) {
            let text = Self.text(line)
            if text == Self.begin || text == Self.end {
                guard isInside == (text == Self.end) else { throw unpaired }
                isInside.toggle()
                block = block ?? []
            } else if isInside {
                block?.append(text)
            } else {
                lines.append(line)
            }
        }
        if isInside { throw unpaired }
    }

    /// The mode that the file had before the block got a secret.
    var originalMode: mode_t? {
        block?.first { $0.hasPrefix(Self.modeComment) }
            .flatMap { mode_t($0.dropFirst(Self.modeComment.count).dropLast(), radix: 8) }.map { $0 & 0o777 }
    }

    /// Returns the line of the block that `originalMode` reads.
    static func comment(originalMode: mode_t) -> String { "\(modeComment)\(String(originalMode, radix: 8))." }

    /// The file without the block.
    var original: [UInt8] { Array(lines.joined(separator: [Self.newline])) }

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
        _ mirrors: [MirrorEndpoint], caFile: String?, certificates: [String: String], comments: [String],
        proofs: [String]
    ) throws -> [UInt8] {
        guard !original.starts(with: [0xef, 0xbb, 0xbf]) else {
            throw CommandFailure(
                .badData, "the file starts with a byte order mark, which containerd 2 rejects")
        }
        let root = try TOMLNode(bytes: original).members
        let hosts = root["host"]?.members ?? [:]
        var added =
            [Self.begin, "# Managed by the edgenode pod. Changes inside this block are overwritten."]
            + comments
        for (key, value) in certificates.sorted(by: { $0.key < $1.key }) where root[key] == nil {
            if original.isEmpty || block?.contains(where: { $0.hasPrefix("\(key) = [") }) == true {
                added.append("\(key) = \(value)")
            }
        }
        added += mirrors.filter { !hosts.keys.contains(where: $0.matches) }.flatMap {
            $0.table(caFile: caFile, proofs: proofs)
        }
        added.append(Self.end)

        let others = hosts.filter { host in !mirrors.contains { $0.matches(host.key) } }
        let last = lines.count - (lines.last?.isEmpty == true ? 1 : 0)
        let position = min(others.values.compactMap(\.line).min().map { $0 - 1 } ?? last, last)
        var merged = lines
        merged.insert(contentsOf: added.map { ArraySlice($0.utf8) }, at: position)
        let bytes = Array(merged.joined(separator: [Self.newline]))
        // Anywhere but before a table header, the block would capture the keys that follow it.
        guard position == last || Self.text(lines[position]).hasPrefix("["),
            (try? TOMLNode(bytes: bytes)) != nil
        else {
            throw CommandFailure(
                .badData, "each mirror must be a [host.\"URL\"] table")
        }
        return bytes
    }

    /// Whether the administrator's lines refer to one of the mirrors.
    func refers(to mirrors: [MirrorEndpoint]) -> Bool {
        let root = (try? TOMLNode(bytes: original))?.members ?? [:]
        let urls = Array((root["host"]?.members ?? [:]).keys) + [root["server"]?.stringValue ?? ""]
        return mirrors.contains { urls.contains(where: $0.matches) }
    }

    /// Whether `edgenode client-config` wrote the file for these mirrors, and it has no other settings.
    func isFromClientConfig(at path: String, for mirrors: [MirrorEndpoint], certificates: [String: String])
        -> Bool
    {
        guard lines.first.map(Self.text) == "# \(path)", refers(to: mirrors),
            let root = (try? TOMLNode(bytes: original))?.members
        else { return false }
        let implied = certificates.filter { lines.map(Self.text).contains("\($0.key) = \($0.value)") }
        return Set(root.keys).subtracting(implied.keys).isSubset(of: [
            "server", "capabilities", "override_path", "dial_timeout", "host",
        ])
            && (root["host"]?.members ?? [:]).keys.allSatisfy { url in mirrors.contains { $0.matches(url) } }
    }

    private static func text(_ line: ArraySlice<UInt8>) -> String {
        TextDecoding.trimmed(String(decoding: line, as: UTF8.self))
    }
}
