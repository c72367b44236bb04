import StatusModel
import StatusReport

/// A node's traffic during an interval, and the size of its store at the end of the interval.
package struct TrafficSample: Sendable, Equatable {
    /// The content bytes served to clients and to members of other zones.
    package var served: UInt64 = 0
    /// The other WAN traffic, in both directions. The samples of release 0.4.0 have only the content received.
    package var line: UInt64 = 0
    package var answers: UInt64 = 0
    /// The number of responses that needed no upstream.
    package var hits: UInt64 = 0
    /// The store's size in bytes. `room` is the space that remains.
    package var stored: UInt64 = 0
    package var room: UInt64 = 0

    package init() {}

    package var saved: Int64 {
        WANUsage(linkBytes: Int64(clamping: line), toClients: Int64(clamping: served)).savedBytes ?? 0
    }

    /// Adds the increase since `before`. A decrease is ignored, because concurrent samples may arrive out of
    /// order.
    package mutating func add(_ counted: TrafficSample, since before: TrafficSample = TrafficSample()) {
        func difference(_ path: KeyPath<TrafficSample, UInt64>) -> UInt64 {
            let (now, last) = (counted[keyPath: path], before[keyPath: path])
            return now > last ? now - last : 0
        }
        served &+= difference(\.served)
        line &+= difference(\.line)
        answers &+= difference(\.answers)
        hits &+= difference(\.hits)
        (stored, room) = (counted.stored, counted.room)
    }

    /// Raises each counter to its value in `counted`, which may be an older sample.
    mutating func rise(to counted: TrafficSample) { add(counted, since: self) }
}

extension TrafficSample {
    /// The counts since the start of the process.
    package init(_ status: NodeStatus.Store, _ metrics: Metrics) {
        let usage = metrics.usage
        served = UInt64(clamping: usage.servedBytes)
        line = UInt64(clamping: usage.spentBytes)
        answers = UInt64(clamping: metrics.front.hits.total)
        hits = UInt64(clamping: metrics.front.hits.total - metrics.front.hits.value(.upstream))
        stored = UInt64(clamping: status.bytes)
        let free = status.diskFreeBytes ?? .max
        room = UInt64(
            clamping: status.capacity == 0 ? free : min(free, max(0, status.capacity - status.bytes)))
    }
}
