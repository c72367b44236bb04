import HostedLog

/// The published versions of each module. The lists are built at their first use and then kept up to date.
struct VersionLists: Sendable {
    private var lists: [Substring: Set<String>]?

    /// Returns names such as `corp.example/lib@v1.2.0`.
    mutating func versions(of path: String, in state: LogState) -> Set<String> {
        if lists == nil {
            lists = [:]
            for case .module(let version) in state.uses.groups { update([.module(version)], from: state) }
        }
        return lists?[path[...]] ?? []
    }

    mutating func update(_ keys: [HostedKey], from state: LogState) {
        guard lists != nil else { return }
        for case .module(let version) in keys {
            let path = version.prefix { $0 != "@" }
            if state.module(version) != nil {
                lists?[path, default: []].insert(version)
            } else {
                lists?[path]?.remove(version)
            }
        }
    }
}
