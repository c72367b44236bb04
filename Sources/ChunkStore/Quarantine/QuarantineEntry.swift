import Support

import struct FoundationEssentials.Date

/// The facts that the index had about a quarantined blob and that are needed to restore it
/// (Sources/ChunkStore/store-format.md).
struct QuarantineEntry: Codable, Sendable {
    /// The location of a record in a pack.
    struct Record: Codable, Sendable {
        let pack, offset, length: Int64
    }

    struct Chunk: Codable, Sendable {
        let number: Int64
        /// The SHA-256, in hexadecimal.
        let id: String
        let record: Record
    }

    /// A reference that matches a `kept` pattern. The log restores the names of hosted content, but nothing else
    /// knows these.
    struct Name: Codable, Sendable {
        let name, origin: String
        let size, learned, checked: Int64
        let validator, type, h1: String?
        let verified, access: Int

        init(_ reference: Reference) {
            (name, origin, size) = (reference.name.text, reference.origin.text, reference.size)
            (learned, checked) = (reference.learned.milliseconds, reference.checked.milliseconds)
            (validator, type, h1) = (reference.validator, reference.contentType, reference.h1)
            (verified, access) = (reference.verified.rawValue, reference.access.rawValue)
        }
    }

    var reason: String
    var staysWhole = false
    var names: [Name] = []
    /// The record of a small blob.
    var record: Record?
    /// The recipe of a deduplicated blob, and its chunks with their delta bases.
    var recipe: Record?
    var chunks: [Chunk] = []

    /// The packs that contain bytes of the blob.
    var packs: Set<Int64> { Set(([record, recipe].compactMap(\.self) + chunks.map(\.record)).map(\.pack)) }

    func references(to digest: Digest) -> [Reference] {
        names.compactMap { saved in
            guard let name = try? ReferenceName(saved.name) else { return nil }
            return Reference(
                name: name, digest: digest, size: saved.size, learned: Date(milliseconds: saved.learned),
                checked: Date(milliseconds: saved.checked), origin: Origin(saved.origin),
                validator: saved.validator, contentType: saved.type,
                verified: Verification(rawValue: saved.verified) ?? .unverified,
                access: Visibility(rawValue: saved.access) ?? .private, h1: saved.h1)
        }
    }
}
