import HostedLog

/// The published versions of each module. The lists are built at their first use and then kept up to date.
struct VersionLists: Sendable {
    private var lists: [Substring: Set<String>]?

    /// Returns names such as `corp.example/lib@v1.2.0`.
    mutating func versions(of path: String, in state: LogState) -> Set<String> {
        build(from: state)
        return lists?[path[...]] ?? []
    }

    /// Returns whether a module with a published version has such a path.
    mutating func hasModule(in state: LogState, where matches: (String) -> Bool) -> Bool {
        build(from: state)
        return lists?.contains { !$0.value.isEmpty && matches(String($0.key)) } ?? false
    }

    private mutating func build(from state: LogState) {
        guard lists == nil else { return }
        lists = [:]
        for case .module(let version) in state.uses.groups { update([.module(version)], from: state) }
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
