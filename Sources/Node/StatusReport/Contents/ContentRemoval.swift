import ChunkStore
import OCI
import Support

/// Determines which content is removed with an image or a module, and which stays because other content needs
/// it.
package struct ContentRemoval: Sendable {
    package private(set) var report = RemovalReport()
    private var removal = RemovalBatch()

    /// Plans the removal. If nothing of the target is cached, `report.removed` is empty.
    package static func plan(_ subject: ContentTarget, in store: ChunkStore) async throws -> ContentRemoval {
        let pins = try await store.pins()
        return try await store.look { try ContentRemoval(subject, $0, pins: pins) }
    }

    package func removes(_ name: ReferenceName) -> Bool { removal.names.contains(name.text) }

    package var names: [ReferenceName] { removal.names.compactMap { try? ReferenceName($0) } }

    /// Removes the content. The caller checks `report.pins` first.
    /// - Returns: the bytes that were freed.
    package func apply(to store: ChunkStore) async throws -> Int64 {
        try await store.remove(removal) { Self.keeps($0) }.bytes
    }

    /// Returns whether a name refers to content itself or to a queued push, rather than being metadata about an image.
    private static func keeps(_ name: String) -> Bool {
        !name.hasPrefix("oci-") || name.hasPrefix("oci-push")
    }

    private init(_ subject: ContentTarget, _ view: StoreView, pins: [String]) throws {
        switch subject {
        case .module(let path): try removeModule("go/\(path.text)@", view)
        case .version(let module): try removeModule("go/\(module.path.text)@\(module.version).", view)
        case .repository(let repository): try removeRepository(repository, view)
        case .manifest(let repository, let reference):
            var image = ImageRemoval(repository, view, pins: pins.map { TextPattern($0) })
            guard try image.remove(reference) else { return }
            (report, removal) = (image.report, image.removal)
            try keepShared(of: repository, view)
            try weigh(view)
        }
        try removeWithheld(subject, view)
        refusePinned(pins)
    }

    /// Adds the content from before a join. A single image cannot be told from the rest of its repository there.
    private mutating func removeWithheld(_ subject: ContentTarget, _ view: StoreView) throws {
        let starts: [String]
        var others: SharedContent?
        switch subject {
        case .module(let path): starts = ["go/\(path.text)@"]
        case .version(let module): starts = ["go/\(module.path.text)@\(module.version)."]
        case .manifest: return
        case .repository(let repository):
            let kinds = [Repository.prefix, "oci-part/", "oci-referrers/", "oci-subject/"]
            starts = kinds.map { "\($0)\(repository)@" } + ["\(Repository.prefix)\(repository):"]
            others = try SharedContent(besides: repository, view)
        }
        let rows = try view.withheldPrefixes().flatMap { owner in
            try starts.flatMap { try view.all(prefix: owner + $0) }
        }
        guard !rows.isEmpty else { return }
        removal.names.formUnion(rows.map(\.name))
        if report.removed.isEmpty { report.removed = [subject.text] }
        for digest in Set(rows.map(\.digest)).subtracting(removal.blobs)
        where try others?.owner(of: digest, besides: removal.names) == nil {
            removal.blobs.insert(digest)
            report.freedBytes += try view.size(of: digest) ?? 0
        }
    }

    /// Records the matching pins. A single pinned name prevents the whole removal.
    private mutating func refusePinned(_ pins: [String]) {
        let originals = removal.names.map {
            (try? ReferenceName($0)).flatMap(WithheldName.init)?.original.text ?? $0
        }
        for pin in pins {
            let pattern = TextPattern(pin)
            let kept = Set(originals).filter { pattern.matches($0) }.map { ContentTarget.text($0) }.sorted()
            if kept.isEmpty { continue }
            report.pins.append(pin)
            report.pinned += kept.filter { !report.pinned.contains($0) }
        }
    }

    // MARK: modules

    private mutating func removeModule(_ prefix: String, _ view: StoreView) throws {
        var versions: [String] = []
        for row in try view.all(prefix: prefix) {
            removal.names.insert(row.name)
            removal.blobs.insert(row.digest)
            guard let dot = row.name.utf8.lastIndex(of: UInt8(ascii: ".")),
                [".info", ".mod", ".zip"].contains(row.name[dot...])
            else { continue }
            let version = ContentTarget.text(String(row.name[..<dot]))
            if versions.last != version { versions.append(version) }
        }
        report.removed = versions
        try weigh(view)
    }

    // MARK: whole repositories

    private mutating func removeRepository(_ repository: Repository, _ view: StoreView) throws {
        for name in ["\(repository):", "\(repository)@"] {
            for row in try view.all(prefix: Repository.prefix + name) {
                removal.names.insert(row.name)
                removal.blobs.insert(row.digest)
                if name.hasSuffix(":") { report.removed.append(ContentTarget.text(row.name)) }
            }
        }
        guard !removal.names.isEmpty else { return }
        if report.removed.isEmpty { report.removed = ["\(repository)"] }
        removal.names.insert(repository.tagsName.text)
        for kind in ["oci-part/", "oci-referrers/", "oci-subject/"] {
            removal.names.formUnion(try view.all(prefix: "\(kind)\(repository)@").map(\.name))
        }
        try keepShared(of: repository, view)
        try weigh(view)
    }

    /// Keeps the blobs that other repositories refer to, whether or not they were pulled through those
    /// repositories.
    private mutating func keepShared(of repository: Repository, _ view: StoreView) throws {
        let owners = try SharedContent(besides: repository, view)
        for digest in removal.blobs {
            if let owner = try owners.owner(of: digest) {
                keep(digest, for: owner, try view.size(of: digest))
            }
        }
    }

    private mutating func keep(_ digest: Digest, for owner: String, _ size: Int64?) {
        removal.blobs.remove(digest)
        report.share(size ?? 0, with: owner)
    }

    /// Estimates the bytes that the removal will free.
    private mutating func weigh(_ view: StoreView) throws {
        for digest in removal.blobs { report.freedBytes += try view.size(of: digest) ?? 0 }
    }
}

extension RemovalReport {
    package mutating func share(_ bytes: Int64, with name: String) {
        if let index = shared.firstIndex(where: { $0.name == name }) {
            shared[index].bytes += bytes
        } else {
            shared.append(Shared(name: name, bytes: bytes))
        }
    }
}

extension StoreView {
    /// Returns every name that starts with `prefix`.
    package func all(prefix: String) throws -> [ListedName] {
        var rows: [ListedName] = []
        while true {
            let next = try names(prefix: prefix, after: rows.last?.name ?? prefix, limit: 4000)
            rows += next
            if next.count < 4000 { return rows }
        }
    }
}
