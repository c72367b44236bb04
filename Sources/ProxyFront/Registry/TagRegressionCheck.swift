import ChunkStore
import Logging
import Problems
import PullThrough
import RegistryCore
import Support
import Synchronization
import Upstream

/// Keeps a cached tag when the node that hosts it reports an older state than before, as it does after a restore or a
/// reverted snapshot. A push or a deletion always advances a tag's time, even if it returns to an earlier image.
final class TagRegressionCheck: Sendable {
    private static let reportedLimit = 4096

    private let coordinator: FetchCoordinator
    private let logger: Logger
    /// The cached time of each tag for which an alarm was raised.
    private let reported = Mutex<[ReferenceName: Int64]>([:])

    init(coordinator: FetchCoordinator, logger: Logger) {
        (self.coordinator, self.logger) = (coordinator, logger)
    }

    /// Checks a response that would move or remove a cached tag.
    /// - Parameter time: the response's `NodeHeaders.tagTime`.
    /// - Throws: a failure after which the cached tag is served as stale.
    func check(_ cached: Reference, against time: Int64?, from upstream: String) throws(FetchFailure) {
        guard let time, let known = cached.tagTime, time < known, cached.origin.text.hasPrefix(upstream)
        else { return }
        // The upstream may have deleted the tag and forgotten the deletion.
        if time == 0, coordinator.age(of: cached) >= Reference.tombstoneLifetime { return }
        let isNew = reported.withLock { reported in
            if reported.count >= Self.reportedLimit { reported = [:] }
            return reported.updateValue(known, forKey: cached.name) != known
        }
        let name = cached.name.text.drop { $0 != "/" }.dropFirst()
        if isNew {
            logger.problems.record(
                Problem(
                    .upstreamLostPush, subject: String(name),
                    ["upstream": Upstream.displayName(upstream), "digest": "\(cached.digest)"]))
        }
        throw .upstream(.unusable(upstream: upstream, reason: "it has lost the last push of \(name)"))
    }
}

extension Reference {
    /// The validator of a cached tag: the `NodeHeaders.tagTime` of the node that hosts it.
    var tagTime: Int64? {
        get { upstreamValidator.flatMap { Int64($0) } }
        set { validator = newValue.map { "\($0)" } }
    }
}
