import GoProxyCore
import PullThrough

extension SharedNames {
    /// The shared names of every protocol that the node serves.
    /// - Parameter hosted: the names that hosting adds.
    package static func all(hosted: (any NameSharing)? = nil) -> SharedNames {
        let protocols: [(any NameSharing)?] = [
            ModuleNames(), SumDBNames(), ImageNames(), ImageListNames(list: .tags),
            ImageListNames(list: .referrers), hosted, NegativeEntryNames(),
        ]
        return SharedNames(protocols.compactMap { $0 })
    }
}
