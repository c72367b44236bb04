import Support

/// Bounds the time and memory for decoding one database. Limits in bytes do not, because a JSON value of two bytes
/// can take hundreds when it is decoded.
struct DecodingBudget {
    private static let (valueLimit, memoryLimit) = (5_000_000, 64 << 20)

    private var values = 0
    private var memory = 0

    mutating func decode<Value: Decodable>(_ type: Value.Type, from bytes: [UInt8], values limit: Int) throws
        -> Value
    {
        // Every value in a container follows a comma or an opening bracket.
        var (count, index) = (0, 0)
        while index < bytes.count, count <= limit {
            let byte = bytes[index]
            if byte == 0x2c || byte == 0x5b || byte == 0x7b { count += 1 }
            index += 1
        }
        values += count
        guard count <= limit, values <= Self.valueLimit else {
            throw CommandFailure(.badData, "the database has too many JSON values")
        }
        return try JSONCoding.decode(type, from: bytes)
    }

    /// Counts the estimated memory of an advisory that is kept.
    mutating func retain(_ advisory: Advisory) throws {
        add([advisory.id, advisory.summary, advisory.withdrawn])
        add(advisory.aliases ?? [])
        for entry in advisory.affected ?? [] {
            add([entry.package.name])
            for range in entry.ranges ?? [] {
                add([range.type])
                memory += range.events.capacity * MemoryLayout<Advisory.Affected.Event>.stride
                for event in range.events { add([event.introduced?.text, event.fixed?.text]) }
            }
        }
        guard memory <= Self.memoryLimit else {
            throw CommandFailure(
                .badData, "the database's entries need more than \(Self.memoryLimit >> 20) MiB of memory")
        }
    }

    private mutating func add(_ texts: [String?]) {
        for case let text? in texts { memory += 64 + text.utf8.count }
    }
}
