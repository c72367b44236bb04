import Support

/// Finds the entries that the client script has added to /etc/hosts.
package enum HostsFile {
    /// Describes an entry that would send the node's own requests for the head office to a site's node. Blocks.
    package static func problem(resolving host: String) -> String? {
        let lines = ((try? TextFile("/etc/hosts").text) ?? "").split(separator: "\n")
        let isMapped = lines.contains {
            !$0.hasPrefix("#") && $0.hasSuffix("# edgenode") && !$0.contains("# from DNS")
                && $0.split(whereSeparator: \.isWhitespace).contains(host[...])
        }
        return isMapped
            ? "/etc/hosts maps \(host) to a site's node instead of the head office; "
                + "run: sudo edgenode client-config uninstall" : nil
    }
}
