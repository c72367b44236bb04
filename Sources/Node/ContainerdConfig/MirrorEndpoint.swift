import Access
import Support
import Upstream

/// An address at which containerd reaches a node.
package struct MirrorEndpoint: Sendable, Equatable {
    let origin: UpstreamOrigin

    /// Parses `scheme://host:port`. An IPv6 address may lack its brackets, as it does in a pod's `status.hostIP`.
    package init(_ text: String) throws(CommandFailure) {
        var url = text
        if !url.contains("["), url.count(where: { $0 == ":" }) > 3,
            let start = url.firstRange(of: "://")?.upperBound, let end = url.lastIndex(of: ":"), start < end
        {
            url = "\(url[..<start])[\(url[start..<end])]\(url[end...])"
        }
        do { origin = try UpstreamURL(parsing: url).origin } catch {
            throw CommandFailure(.usage, "--mirror: \(error)")
        }
    }

    var isIPv6: Bool { origin.host.contains(":") }

    func matches(_ url: String) -> Bool { (try? UpstreamURL(parsing: url))?.origin == origin }

    /// Returns the lines of the mirror's table in `hosts.toml`.
    func table(caFile: String?, proofs: [String]) -> [String] {
        var lines = HostsEditor.table(for: origin.description) + ["  dial_timeout = \"1s\""]
        if !proofs.isEmpty {
            lines.append("  header = { \(ContainerdLogin.header) = \"\(proofs.joined(separator: " "))\" }")
        }
        guard origin.scheme == .https else { return lines }
        if origin.isLoopback {
            // The node may create its certificate only after this file is written.
            lines.append("  skip_verify = true")
        } else if let caFile {
            lines.append("  ca = \(StringLiteral.quoted(caFile))")
        }
        return lines
    }
}
