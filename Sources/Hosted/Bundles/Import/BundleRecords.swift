import ChunkStore
import GoModule
import GoProxyCore
import PullThrough
import Replication
import Support

/// The records of one checksum database in a bundle.
struct BundleRecords: SumDBImportData {
    /// The maximum size in bytes of a lookup or a list of sizes.
    private static let limit: Int64 = 1 << 20

    let database: String
    let modules: [ModuleIdentity]
    let head: [UInt8]?
    private let bundle: BundleFile
    private let store: ChunkStore
    /// The index of each object in the manifest, keyed by its name below `sumdb/<database>/`.
    private let indices: [String: Int]

    /// Returns the records of every database in the bundle, sorted by database name.
    static func all(in bundle: BundleFile, store: ChunkStore) -> [BundleRecords] {
        var found: [String: [String: Int]] = [:]
        for (index, object) in bundle.manifest.objects.enumerated() {
            for reference in object.references {
                guard let database = databaseName(of: reference.name) else { continue }
                let rest = reference.name.text.dropFirst("sumdb/\(database)/".count)
                found[database, default: [:]][String(rest)] = index
            }
        }
        return found.sorted { $0.key < $1.key }.map { BundleRecords($0.key, $0.value, bundle, store) }
    }

    /// Returns the database that a reference name belongs to, or nil for other names.
    static func databaseName(of name: ReferenceName) -> String? {
        guard name.text.hasPrefix("sumdb/") else { return nil }
        let rest = name.text.dropFirst("sumdb/".count)
        for mark in ["/lookup/", "/tile/"] {
            if let found = rest.firstRange(of: mark), found.lowerBound > rest.startIndex {
                return String(rest[..<found.lowerBound])
            }
        }
        return rest.hasSuffix("/served") ? String(rest.dropLast("/served".count)) : nil
    }

    private init(_ database: String, _ indices: [String: Int], _ bundle: BundleFile, _ store: ChunkStore) {
        self.database = database
        self.indices = indices
        self.bundle = bundle
        self.store = store
        modules = indices.keys.sorted().filter { $0.hasPrefix("lookup/") }
            .compactMap { ModuleIdentity($0.dropFirst("lookup/".count)) }
        // A line of sizes precedes the tree head (see `SumDBStore`).
        head = indices["served"].flatMap { index in
            guard let bytes = Self.readNow(index, bundle), let end = bytes.firstIndex(of: UInt8(ascii: "\n"))
            else {
                return nil
            }
            return Array(bytes[(end + 1)...])
        }
    }

    func lookup(_ module: ModuleIdentity) async throws -> [UInt8] {
        guard let bytes = await read("lookup/\(module)") else {
            throw SourceError(
                "the module's checksum database record is corrupt, or was omitted from the bundle and is not cached: export again without --inventory"
            )
        }
        return bytes
    }

    func tile(_ tile: Tile) async -> [UInt8]? {
        // The widest tile at each position is stored under the name of the full tile.
        guard let widest = await read(tile.full.path) else { return nil }
        return TileStore.cut(tile, from: widest)
    }

    private func read(_ name: String) async -> [UInt8]? {
        guard let index = indices[name] else { return nil }
        let bundle = bundle
        if let bytes = try? await FileBytes.onThread({ Self.readNow(index, bundle) }) { return bytes }
        let digest = bundle.manifest.objects[index].digest
        return try? await store.object(digest)?.wholeBytes(atMost: Self.limit)
    }

    /// Returns the object's bytes if they are present and match the digest. Blocks.
    private static func readNow(_ index: Int, _ bundle: BundleFile) -> [UInt8]? {
        guard let slice = bundle.slice(index), slice.count <= limit,
            let bytes = try? slice.file.bytes(at: slice.range.lowerBound, count: Int(slice.count))
        else { return nil }
        let digest = bundle.manifest.objects[index].digest
        return Digest(digest.algorithm, of: bytes) == digest ? bytes : nil
    }
}
