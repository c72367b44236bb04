import Upstream

/// Parses the link to a list's next page: `Link: </v2/...?n=..&last=..>; rel="next"` (RFC 8288).
enum LinkHeader {
    /// Returns the target of the next link, or nil if there is none.
    static func next(in lines: [String]) -> String? {
        for line in lines {
            var rest = line[...]
            while let open = rest.firstIndex(of: "<"), let close = rest[open...].firstIndex(of: ">") {
                let target = rest[rest.index(after: open)..<close]
                rest = rest[rest.index(after: close)...]
                // Parameters go up to the comma before the next link.
                let end = rest.firstIndex(of: "<") ?? rest.endIndex
                let parameters = rest[..<end].split { $0 == ";" || $0 == "," }.map { part in
                    part.filter { $0 != " " && $0 != "\"" }.lowercased()
                }
                if parameters.contains("rel=next") { return String(target) }
            }
        }
        return nil
    }

    /// Returns the URL of the linked page. Only the link's query is used: registries behind a reverse proxy
    /// often get their own path or scheme wrong, and a list never continues at another location.
    /// - Parameter list: the URL of the first page.
    static func page(_ target: String, of list: UpstreamURL) -> UpstreamURL? {
        guard let mark = target.firstIndex(of: "?") else { return nil }
        let query = target[target.index(after: mark)...].prefix { $0 != "#" }
        return query.isEmpty ? nil : try? UpstreamURL(parsing: "\(list.origin)\(list.path)?\(query)")
    }
}
