internal import ChunkStore
internal import FoundationEssentials
internal import GoModule
internal import OCI
internal import PullThrough
internal import StatusReport
internal import Support

/// The parts of a tag's or link's name in the store.
struct ImageName {
    let repository: String
    /// Nil for a link.
    let tag: String?

    init?(_ name: String) {
        guard name.hasPrefix(Repository.prefix), let key = RepositoryKey(name) else { return nil }
        repository = String(key.repository.dropFirst(Repository.prefix.count))
        tag =
            key.isTag
            ? String(decoding: name.utf8.dropFirst(key.repository.utf8.count + 1), as: UTF8.self) : nil
    }
}

/// A node's holdings in their wire format.
struct HoldingLists: Sendable {
    var shared = WireWriter()
    /// Only for the members with the cluster role `private`.
    var restricted = WireWriter()

    mutating func add(_ holding: Holding, _ access: Visibility) {
        if access == .public { holding.write(to: &shared) } else { holding.write(to: &restricted) }
    }
}

/// Reads the holdings of this node's store, in pages, without counting as a use.
struct HoldingsReader {
    private static let pageSize = 500

    let coordinator: FetchCoordinator
    /// The keys of `NameHistory`.
    let history: Set<PartKey>
    /// The blobs that rollouts and `[keep]` hold.
    let held: Set<Digest>

    private var store: ChunkStore { coordinator.store }

    /// - Throws: the store's error, or `CancellationError`.
    func read() async throws -> HoldingLists {
        var lists = HoldingLists()
        for (prefix, read) in [(Repository.prefix, images), ("go/", modules), ("sumdb/", checksums)] {
            var last = prefix
            while true {
                try Task.checkCancellation()
                let page = try await store.references(prefix: prefix, after: last, limit: Self.pageSize)
                guard let end = page.last else { break }
                for (holding, access) in try await read(page) { lists.add(holding, access) }
                last = end.name.text
            }
        }
        return lists
    }

    private func uses(of references: [Reference]) async throws -> [Holding.Use] {
        let now = coordinator.clock.milliseconds()
        return zip(references, try await store.uses(of: references.map(\.name))).map { reference, use in
            // The store dates a name when it is written, also if the node has fetched it for itself.
            let isPrefetched =
                held.contains(reference.digest) && use?.wasRead == false
                && !coordinator.copyHints.wasRequested(reference.name)
            let time = isPrefetched ? nil : use.map { now - Int64($0.idle / .milliseconds(1)) }
            return Holding.Use(time: time, isPrivate: reference.access == .private)
        }
    }

    private func authority(of reference: Reference) -> Holding.Authority {
        if store.isHosted(reference.digest) { return .hosted }
        if reference.verified == .unverified { return .unverified }
        if case .upstream = reference.origin { return .firstHand }
        return .secondHand
    }

    // MARK: images

    private func images(_ page: [Reference]) async throws -> [(Holding, Visibility)] {
        var found: [(Holding, Visibility)] = []
        var named: [Reference] = []
        var pinned: Set<ReferenceName> = []
        for reference in page where reference.verified != .unverified && !store.isUnusedLink(reference) {
            guard reference.contentType == MediaType.octets else {
                if ImageName(reference.name.text)?.tag != nil {
                    if try await coordinator.isWithdrawn(reference) { continue }
                    if try await store.isPinned(reference.name) { pinned.insert(reference.name) }
                }
                named.append(reference)
                continue
            }
            found.append((.blob(PartKey(name: reference.name.text)), reference.access))
            if reference.access == .public {
                found.append((.blob(PartKey(publicBlob: reference.digest)), .public))
            }
        }
        let rows = Array(zip(named, try await uses(of: named)))
        return try await found
            + store.look { [pinned] view in
                try rows.compactMap { reference, use in
                    try holding(of: reference, use, isPinned: pinned.contains(reference.name), view).map {
                        ($0, reference.access)
                    }
                }
            }
    }

    private func holding(of reference: Reference, _ use: Holding.Use, isPinned: Bool, _ view: StoreView)
        throws -> Holding?
    {
        guard let name = ImageName(reference.name.text) else { return nil }
        guard let text = name.tag else {
            return try manifest(of: reference, in: name.repository, use, view).map(Holding.manifest)
        }
        var tag = Holding.Tag(repository: name.repository, tag: text, target: reference.digest, use: use)
        tag.authority = authority(of: reference)
        tag.learned = Int64(reference.learned.timeIntervalSince1970 * 1000)
        tag.checked = Int64(reference.checked.timeIntervalSince1970 * 1000)
        if tag.authority == .firstHand, !isPinned {
            tag.previous = try view.digest(of: "oci-former/\(name.repository):\(text)")
        }
        return .tag(tag)
    }

    /// Returns nil for a manifest that cannot be read.
    private func manifest(of link: Reference, in repository: String, _ use: Holding.Use, _ view: StoreView)
        throws
        -> Holding.Manifest?
    {
        guard let bytes = try view.document(link.digest, limit: Int(Manifest.limit)),
            let parsed = try? Manifest(parsing: bytes), let outline = ManifestOutline(parsed),
            // The name of a signed manifest has another digest than its bytes.
            let digest = try? Digest(parsing: link.name.text.split(separator: "@").last ?? "")
        else { return nil }
        var manifest = Holding.Manifest(repository: repository, digest: digest, use: use)
        manifest.isAttachment = parsed.subject != nil || digest != link.digest
        manifest.wasTagged = history.contains(PartKey(name: link.name.text))
        manifest.configuration = outline.configuration
        manifest.layers = outline.layers
        manifest.isHosted = store.isHosted(link.digest)
        let sizes = Dictionary(parsed.children.map { ($0.digest, $0.size) }) { first, _ in first }
        manifest.sizes = [link.size] + outline.blobs.map { sizes[$0] ?? 0 }
        manifest.entries = outline.entries.map {
            Holding.Manifest.Entry($0.digest, platform: $0.platform?.label, attested: $0.attested)
        }
        if let configuration = manifest.configuration {
            manifest.platform = try view.document(configuration, limit: 1 << 20)
                .flatMap { Platform(configuration: $0) }?.label
        }
        return manifest
    }

    // MARK: modules

    private func modules(_ page: [Reference]) async throws -> [(Holding, Visibility)] {
        var versions: [Substring: [ModuleFile.Kind: Reference]] = [:]
        for reference in page {
            let text = reference.name.text
            guard let dot = text.utf8.lastIndex(of: UInt8(ascii: ".")),
                let kind = ModuleFile.Kind(rawValue: String(text[dot...].dropFirst())),
                // The result of a query, such as a branch, belongs to no version.
                (try? ModuleVersion(text[..<dot].split(separator: "@").last ?? "")) != nil
            else { continue }
            versions[text[..<dot], default: [:]][kind] = reference
        }
        var (found, dating) = ([Holding.Module](), [(index: Int, file: Reference)]())
        for (stem, files) in versions {
            guard let main = files[.zip] ?? files[.mod] ?? files[.info] else { continue }
            var module = Holding.Module(
                name: String(stem.dropFirst(3)),
                use: Holding.Use(time: nil, isPrivate: main.access == .private))
            module.hasZip = files[.zip] != nil
            module.hasGoMod = files[.mod] != nil
            module.hasInfo = files[.info] != nil
            module.sizes = [ModuleFile.Kind.zip, .mod, .info].map { files[$0]?.size ?? 0 }
            module.hasLostZip = !module.hasZip && history.contains(PartKey(name: stem + ".zip"))
            module.authority = authority(of: main)
            if main.verified == .verified, module.authority != .hosted {
                module.authority = .checksumDatabase
            }
            if module.hasZip || module.hasLostZip { dating.append((found.count, main)) }
            found.append(module)
        }
        for (row, use) in zip(dating, try await uses(of: dating.map(\.file))) { found[row.index].use = use }
        return found.map { (.module($0), $0.use.isPrivate ? .private : .public) }
    }

    // MARK: checksum databases

    private func checksums(_ page: [Reference]) async throws -> [(Holding, Visibility)] {
        try await store.look { view in
            var servedSizes: [Substring: Int64] = [:]
            return try page.compactMap { reference -> (Holding, Visibility)? in
                let parts = reference.name.text.split(separator: "/", maxSplits: 3)
                guard parts.count == 4 else { return nil }
                if parts[2] == "tile" {
                    let width = Int(reference.size) / TreeHash.byteCount
                    return (.tile(PartKey(name: reference.name.text), width: width), reference.access)
                }
                guard parts[2] == "lookup" else { return nil }
                let database = parts[1]
                let served = try servedSizes[database] ?? Self.servedSize(of: database, view)
                servedSizes[database] = served
                var record = Holding.Record(
                    module: PartKey(name: String(parts[3])), database: String(database),
                    number: reference.validator.flatMap { Int64($0) } ?? served, treeSize: served)
                if record.number >= served {
                    // The node serves the record with the tree head that it came with.
                    guard
                        let bytes = try view.document(reference.digest, limit: SumDBLookup.maximumByteCount),
                        let lookup = try? SumDBLookup(parsing: bytes),
                        let size = Self.treeSize(in: lookup.note)
                    else { return nil }
                    record.number = lookup.record
                    record.treeSize = size
                }
                return (.record(record), reference.access)
            }
        }
    }

    /// Returns the size of the tree head that the node serves, or 0 if it has none.
    private static func servedSize(of database: Substring, _ view: StoreView) throws -> Int64 {
        guard let digest = try view.digest(of: "sumdb/\(database)/served"),
            let bytes = try view.document(digest, limit: 1 << 20)
        else { return 0 }
        return treeSize(in: Array(bytes.drop { $0 != 0x0a }.dropFirst())) ?? 0
    }

    /// The node has verified the note before it stored it.
    private static func treeSize(in note: [UInt8]) -> Int64? {
        let lines = note.split(separator: 0x0a, maxSplits: 3).prefix(3)
        return TreeHead(parsing: lines.map { String(decoding: $0, as: UTF8.self) + "\n" }.joined())?.size
    }
}
