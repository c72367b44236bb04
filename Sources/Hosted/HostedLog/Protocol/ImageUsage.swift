import Support

/// The facts about a repository that each node knows only of itself. It is the reply to `ReplicationRequest.usage`.
package struct ImageUsage: Hashable, Sendable {
    /// The milliseconds since each manifest was last pulled or stored. Durations do not depend on the nodes' clocks
    /// being in agreement.
    package var idle: [Digest: Int64] = [:]
    /// The pin patterns that may match names of the repository.
    package var pins: Set<String> = []
    /// Whether uploads to the repository are waiting for their manifest.
    package var isPushing = false

    package init() {}

    /// Adds the facts of another node.
    package mutating func merge(_ other: ImageUsage) {
        idle.merge(other.idle, uniquingKeysWith: min)
        pins.formUnion(other.pins)
        isPushing = isPushing || other.isPushing
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        for _ in 0..<(try reader.readCount(limit: ReplicationRequest.blobLimit)) {
            let digest = try Digest(from: &reader)
            idle[digest] = try reader.readMilliseconds()
        }
        for _ in 0..<(try reader.readCount(limit: reader.remaining)) {
            pins.insert(try reader.readText(limit: 1 << 16))
        }
        isPushing = try reader.readFlag()
    }

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.writeNumber(idle.count)
        for (digest, time) in idle.sorted(by: { $0.key < $1.key }) {
            digest.write(to: &writer)
            writer.writeMilliseconds(time)
        }
        writer.writeNumber(pins.count)
        for pin in pins.sorted() { writer.writeText(pin) }
        writer.writeFlag(isPushing)
        return writer.bytes
    }
}
