import Logging
import Support
import Synchronization

/// Records what happens in a simulation, and prints it if the simulation is traced.
final class Journal: Sendable {
    struct Traffic: Hashable {
        let node: Int
        let body: Int
    }

    struct Facts {
        /// The bytes that nodes have received from the upstream.
        var upstreamBytes: [Traffic: Int64] = [:]
        /// For each node, the bytes of bodies that it has received from other zones.
        var remoteBytes: [Int: Int] = [:]
        var openResponses = 0
        /// The peers that were reported for bad data.
        var blamed: Set<Int> = []
    }

    let isTraced: Bool
    let facts = Mutex(Facts())
    private let time: VirtualTime

    init(time: VirtualTime, isTraced: Bool) {
        self.time = time
        self.isTraced = isTraced
    }

    func trace(_ node: Int, _ text: @autoclosure () -> String) {
        guard isTraced else { return }
        print("\(time.seconds.formatted(decimals: 3).padded(to: 8)) node \(node)  \(text())")
    }

    func countUpstreamBytes(_ count: Int64, of body: Int, at node: Int) {
        facts.withLock { $0.upstreamBytes[Traffic(node: node, body: body), default: 0] += count }
    }

    func logger(of node: Int) -> Logger {
        Logger(label: "node") { _ in
            Handler(journal: self, node: node, logLevel: isTraced ? .debug : .critical)
        }
    }

    private struct Handler: LogHandler {
        let journal: Journal
        let node: Int
        var logLevel: Logger.Level
        var metadata: Logger.Metadata = [:]

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) { journal.trace(node, "log \(event.level): \(event.message)") }
    }
}
