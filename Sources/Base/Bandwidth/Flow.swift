import Synchronization

/// A unit of bandwidth scheduling: all downloads of one flow get one share of the WAN link, regardless of how
/// many connections they use.
///
/// The caller sets the flow as a task-local value (`$current.withValue`) and the transport reads it, so the
/// protocol layers in between do not have to pass it along.
public final class Flow: Sendable {
    public enum Priority: Int, Sendable {
        /// A client is waiting for the download.
        case client
        /// A small prefetch, which neither yields to other flows nor makes them yield.
        case brief
        /// A large prefetch, which yields to client downloads.
        case ahead
    }

    @TaskLocal public static var current: Flow?
    /// Whether the current task's requests are prefetches.
    @TaskLocal public static var isPrefetch = false

    private static let count = Atomic<UInt64>(0)

    let id = Flow.count.wrappingAdd(1, ordering: .relaxed).newValue
    /// Whether the flow is expected to fetch a large body.
    package let isLarge: Bool
    private let level: Atomic<Int>
    private let had = Mutex(BandwidthScheduler.Past())

    public convenience init(_ priority: Priority = .client) { self.init(priority, isLarge: false) }

    private init(_ priority: Priority, isLarge: Bool) {
        level = Atomic(priority.rawValue)
        self.isLarge = isLarge
    }

    /// Creates a flow for a body of `size` bytes. Pass nil if the size is not known yet.
    package convenience init(size: Int64?) {
        self.init(.client, isLarge: size ?? .max > BandwidthScheduler.beginning)
    }

    /// The priority may change at any time, because a client can join a prefetch.
    public var priority: Priority {
        get { Priority(rawValue: level.load(ordering: .relaxed)) ?? .client }
        set { level.store(newValue.rawValue, ordering: .relaxed) }
    }

    /// The flow's bandwidth usage when its last stream ended.
    var past: BandwidthScheduler.Past {
        get { had.withLock { $0 } }
        set { had.withLock { $0 = newValue } }
    }
}
