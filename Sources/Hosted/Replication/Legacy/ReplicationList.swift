import ChunkStore
import RegistryCore
import Support

import struct FoundationEssentials.Date

/// A node's state of a hosted repository, in the format that nodes without a hosted log exchange.
struct ReplicationList: Sendable, Equatable {
    /// The maximum size of a peer's list, in bytes: about 500,000 names.
    static let limit = 64 << 20
    /// How long a tombstone is kept.
    static let memory = Reference.tombstoneLifetime
    private static let version: UInt8 = 1

    /// The entries for manifests, the names that point to them, and tombstones, keyed by name.
    private(set) var names: [String: ReplicationEntry] = [:]
    private(set) var blobs: [Digest: ReplicationEntry] = [:]

    init() {}

    private static func oldest(at now: Date) -> Int64 {
        now.milliseconds - memory.components.seconds * 1000
    }

    mutating func add(_ entry: ReplicationEntry) {
        if let last = names[entry.name], ReplicationEntry.winner(last, entry) == last {
            return
        }
        if entry.isOfBlob {
            names[entry.name] = nil
            blobs[entry.digest] = entry
        } else {
            if entry.isDeleted, entry.kind == .link,
                let digest = try? Digest(parsing: entry.name.dropFirst()),
                let blob = blobs[digest]
            {
                if blob.time > entry.time { return }
                blobs[digest] = nil
            }
            names[entry.name] = entry
        }
    }

    // MARK: bytes

    /// - Throws: `WireError` or another error if the bytes are not a valid list.
    init(parsing bytes: [UInt8], now: Date) throws {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == Self.version else {
            throw WireError.malformed("unsupported version")
        }
        var types: [String] = []
        for _ in 0..<(try reader.readCount(limit: 10_000)) { types.append(try reader.readText(limit: 255)) }
        let start = Self.oldest(at: now)
        for _ in 0..<(try reader.readCount(limit: Self.limit)) {
            let flags = try reader.read(UInt8.self)
            let time = try reader.readTime()
            if flags & 1 != 0 {
                let name = try Self.readName(from: &reader)
                if time > start { add(.deleted(name, at: time)) }
                continue
            }
            let digest = try Digest(from: &reader)
            let name = flags & 2 != 0 ? "@\(digest)" : try Self.readName(from: &reader)
            let (size, type) = (
                try reader.readNumber(limit: 1 << 50), try reader.readCount(limit: types.count)
            )
            guard type < types.count else {
                throw WireError.malformed("invalid entry type in the replication list")
            }
            add(
                ReplicationEntry(name: name, digest: digest, size: Int64(size), type: types[type], time: time)
            )
        }
        try reader.expectEnd()
    }

    /// Reads the part of a reference name after the repository. With any other first character, it would name
    /// another repository.
    private static func readName(from reader: inout WireReader) throws(WireError) -> String {
        let name = try reader.readText(limit: ReferenceName.maximumByteCount)
        guard name.hasPrefix(":") || name.hasPrefix("@") else { throw .malformed("invalid entry name") }
        return name
    }

    var bytes: [UInt8] {
        Self.encode(names.values.sorted { $0.name < $1.name } + blobs.values.sorted { $0.digest < $1.digest })
    }

    private static func encode(_ entries: [ReplicationEntry]) -> [UInt8] {
        let types = Set(entries.lazy.filter { !$0.isDeleted }.map { String($0.type.prefix(200)) }).sorted()
        let positions = Dictionary(uniqueKeysWithValues: zip(types, types.indices))
        var writer = WireWriter(capacity: entries.count * 70)
        writer.write(version)
        writer.writeNumber(types.count)
        for type in types { writer.writeText(type) }
        writer.writeNumber(entries.count)
        for entry in entries {
            let isLink = entry.kind == .link && !entry.isDeleted
            writer.write(UInt8(entry.isDeleted ? 1 : isLink ? 2 : 0))
            writer.write(entry.time)
            if !entry.isDeleted { entry.digest.write(to: &writer) }
            if !isLink { writer.writeText(entry.name) }
            if entry.isDeleted { continue }
            writer.writeNumber(UInt64(max(0, entry.size)))
            writer.writeNumber(positions[String(entry.type.prefix(200))] ?? 0)
        }
        return writer.bytes
    }
}
