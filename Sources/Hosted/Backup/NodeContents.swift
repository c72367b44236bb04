import ChunkStore
import HostedLog
import Replication
import Support

import struct FoundationEssentials.Data
import struct FoundationEssentials.Date
import class FoundationEssentials.JSONDecoder
import class FoundationEssentials.JSONEncoder

/// The metadata of a store that no upstream can provide again.
package struct NodeContents: Sendable {
    /// The records of hosted content, including tombstones.
    package var records: [HostedRecord]
    package var local: LocalState

    package init(records: [HostedRecord], local: LocalState = LocalState()) {
        (self.records, self.local) = (records, local)
    }

    /// - Parameter log: the records in the format of the hosted log.
    /// - Throws: `WireError` if any part of the log is unreadable, or `StoreError.newerFormat`.
    init(log: [UInt8], named path: String, local: LocalState) throws {
        var records: [HostedRecord] = []
        let size = Int64(log.count)
        func read(_ range: Range<Int64>) -> [UInt8] {
            Array(log[Int(min(range.lowerBound, size))..<Int(min(range.upperBound, size))])
        }
        let summary = try LogFrames.read(size: size, named: path, read: read) { entry in
            if case .record(let record, _) = entry { records.append(record) }
        }
        guard summary.end == size, summary.damagedBytes == 0, records.allSatisfy(\.key.isValid) else {
            throw WireError.malformed("the log of hosted content")
        }
        self.init(records: records, local: local)
    }

    /// Decodes the form in which commands and nodes exchange it.
    package init(decoding bytes: [UInt8]) throws {
        var reader = WireReader(bytes)
        let local = try JSONDecoder().decode(
            LocalState.self, from: Data(try reader.readBlock(limit: bytes.count)))
        try self.init(log: Array(reader.rest), named: "the node's log", local: local)
    }

    package func encoded() throws -> [UInt8] {
        var writer = WireWriter()
        writer.writeBlock(try JSONEncoder().encode(local))
        writer.write(log)
        return writer.bytes
    }

    var log: [UInt8] {
        var builder = LogFrames.Builder(writer: 0)
        for (index, record) in records.enumerated() {
            builder.add(.record(record, position: UInt64(index + 1)))
        }
        return builder.drain()
    }

    var state: LogState {
        var state = LogState()
        for record in records { state.apply(.record(record, position: state.position + 1)) }
        return state
    }
}

/// The part of a store's metadata that is not replicated.
package struct LocalState: Codable, Sendable {
    /// The operator's pins.
    package var pins: [String] = []
    /// The pinned `h1:` checksum of each module file, by reference name.
    package var checksums: [String: String] = [:]
    /// The references of the pushes that are queued for upstream registries, and of their manifests and blobs.
    package var queue: [SavedReference] = []

    package init() {}
}

/// A reference of a queued push.
package struct SavedReference: Codable, Sendable {
    var name: String
    var digest: String
    var size: Int64
    /// In milliseconds since 1970.
    var time: Int64
    var origin: String
    var type: String?
    /// The key of the push's credentials in `push-logins.json`.
    var login: String?
    var `public`: Bool

    init(_ reference: Reference) {
        (name, digest, size) = (reference.name.text, "\(reference.digest)", reference.size)
        (time, origin, type) = (reference.learned.milliseconds, reference.origin.text, reference.contentType)
        (login, `public`) = (reference.validator, reference.access == .public)
    }

    /// Nil if the name or the digest is invalid.
    var reference: Reference? {
        guard let name = try? ReferenceName(name), let digest = try? Digest(parsing: digest) else {
            return nil
        }
        let date = Date(milliseconds: time)
        return Reference(
            name: name, digest: digest, size: size, learned: date, checked: date, origin: Origin(origin),
            validator: login, contentType: type, verified: .verified, access: `public` ? .public : .private)
    }
}
