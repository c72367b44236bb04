import Support

/// The paths of the store's files (Sources/ChunkStore/store-format.md).
package struct StoreLayout: Sendable {
    package let root: String

    package var version: String { root + "/version" }
    package var lock: String { root + "/lock" }
    package var index: String { root + "/index.sqlite" }
    /// The index being rebuilt, until it replaces the old one.
    var newIndex: String { root + "/index.new" }
    /// The index that the last rebuild replaced.
    package var damagedIndex: String { root + "/index.damaged" }
    package var catalog: String { root + "/catalog" }
    package var derived: String { root + "/derived.sqlite" }
    package var hostedLog: String { root + "/hosted.log" }
    var quarantine: String { root + "/quarantine" }
    var chunkMaps: String { root + "/chunk-maps" }
    package var blobs: String { root + "/blobs" }
    package var ingest: String { root + "/ingest" }
    package var packs: String { root + "/packs" }

    package init(root: String) {
        var root = root
        while root.count > 1 && root.hasSuffix("/") { root.removeLast() }
        self.root = root
    }

    package func blobs(of algorithm: DigestAlgorithm) -> String { blobs + "/" + algorithm.rawValue }

    /// The directory that holds the blob's file: one of 256 by the first byte of the hash.
    package func fanOut(of digest: Digest) -> String {
        blobs(of: digest.algorithm) + "/" + Hex.encode(digest.bytes.prefix(1))
    }

    package func blob(_ digest: Digest) -> String { fanOut(of: digest) + "/" + digest.hex }

    package func pack(_ id: Int64) -> String { packs + "/" + Self.name(id) + ".pack" }
    package func partial(_ id: Int64) -> String { ingest + "/" + Self.name(id) + ".part" }
    package func partialMap(_ id: Int64) -> String { ingest + "/" + Self.name(id) + ".map" }
    package func partialOffer(_ id: Int64) -> String { ingest + "/" + Self.name(id) + ".offer" }

    /// Parses blob file names as digests, ignoring invalid names.
    static func digests(_ algorithm: DigestAlgorithm, named names: [String]) -> [Digest] {
        names.compactMap { name in Hex.decode(name).flatMap { try? Digest(algorithm, bytes: $0) } }
    }

    /// The number in a file name such as `000000000000002a.pack`.
    package static func number(in name: String, suffix: String) -> Int64? {
        guard name.hasSuffix(suffix), name.utf8.count == 16 + suffix.utf8.count else { return nil }
        guard let bytes = Hex.decode(name.prefix(16)) else { return nil }
        let value = bytes.reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return Int64(exactly: value)
    }

    private static func name(_ id: Int64) -> String {
        let value = UInt64(bitPattern: id)
        return Hex.encode((0..<8).map { UInt8(truncatingIfNeeded: value >> (56 - 8 * UInt64($0))) })
    }
}
