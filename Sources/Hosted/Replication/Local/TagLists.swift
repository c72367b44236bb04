import HostedLog
import RegistryCore
import Support

/// The sorted tags of the repositories that clients have listed. The lists are kept up to date, so the cost of a page
/// does not depend on the number of tags.
struct TagLists: Sendable {
    private var lists: [String: [String]] = [:]

    mutating func sorted(_ repository: String, in state: LogState) -> [String] {
        if let list = lists[repository] { return list }
        let list = state.tags(in: repository).sorted(by: SortedNames.precedes)
        if !list.isEmpty { lists[repository] = list }
        return list
    }

    mutating func update(_ keys: [HostedKey], from state: LogState) {
        // Sorting again is cheaper than many insertions.
        guard keys.count < 1000 else { return lists.removeAll() }
        for case .tag(let repository, let tag) in keys {
            guard var list = lists.removeValue(forKey: repository) else { continue }
            let position = list.partitioningIndex { !SortedNames.precedes($0, tag) }
            let isListed = position < list.count && list[position] == tag
            if state.target(ofTag: tag, in: repository) != nil {
                if !isListed { list.insert(tag, at: position) }
            } else if isListed {
                list.remove(at: position)
            }
            lists[repository] = list
        }
    }
}
