import GoProxyCore
import PullThrough
import Replication

extension SharedNames {
    /// The shared names of every protocol that the node serves.
    package static let all = SharedNames([
        ModuleNames(), SumDBNames(), ImageNames(), ImageListNames(list: .tags),
        ImageListNames(list: .referrers), ReplicationDocuments(),
        NegativeEntryNames(),
    ])
}
