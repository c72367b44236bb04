import ChunkStore
import OCI
import Support

import struct FoundationEssentials.Date

/// Enumerates all cached content in batches, with memory use independent of the store's size.
package struct ContentEnumerator: Sendable {
    /// The number of reference names read per batch, so that other users of the store are not blocked.
    private static let stepNames = 4000

    private let store: ChunkStore
    private let wanted: ContentFilter
    private let viewer: StatusViewer?
    /// The content kinds that remain to be enumerated, each with the last name read.
    private var locations: [(kind: ContentItem.Kind, last: String)]

    private var entries = IndexEntries()

    /// - Parameter viewer: the caller of an HTTP route, or nil for a command that has opened the store
    ///   itself.
    package init(_ query: ContentQuery, in store: ChunkStore, for viewer: StatusViewer?) async throws {
        (self.store, self.viewer) = (store, viewer)
        var query = query
        if viewer?.isLoggedIn == false { query.includesPrivate = false }
        // Write the access times that are so far only in memory.
        await store.flushTouches()
        wanted = ContentFilter(query, pins: try await store.pins().map { TextPattern($0) })
        locations = ContentItem.Kind.allCases.filter { query.kind == nil || query.kind == $0 }.map {
            (kind: $0, last: "")
        }
    }

    /// Returns the next batch: images first, in byte order of their names. A batch may be empty.
    /// - Returns: nil at the end.
    package mutating func next() async throws -> [ContentItem]? {
        guard let (kind, last) = locations.first else { return nil }
        let (wanted, known) = (wanted, entries)
        let ((items, end), found) = try await store.look { view -> (([ContentItem], String?), IndexEntries) in
            var entries = known
            let batch =
                switch kind {
                case .image: try Self.images(after: last, view, wanted, &entries)
                case .module: try Self.modules(after: last, view, wanted)
                }
            return (batch, entries)
        }
        entries = found
        if let end { locations[0].last = end } else { locations.removeFirst() }
        return await viewer?.visible(items) ?? items
    }

    // MARK: images

    private static func images(
        after last: String, _ view: StoreView, _ wanted: ContentFilter, _ entries: inout IndexEntries
    ) throws -> ([ContentItem], String?) {
        let rows = try view.names(prefix: Repository.prefix, after: last, limit: stepNames)
        var reader = CachedImageReader(view)
        var items: [ContentItem] = []
        var listings: [String: AttachmentListing] = [:]
        for row in rows where row.contentType != MediaType.octets {
            let name = String(row.name.dropFirst(Repository.prefix.count))
            guard wanted.matches(name, stored: row.name, row.access, row.used),
                let location = RepositoryKey(row.name),
                try location.isTag
                    || isUnreferenced(row, in: location.repository, view)
                        && !entries.contains(row.digest, in: location.repository, view, &reader)
            else { continue }
            let attachments =
                try listings[location.repository] ?? location.value.map { try AttachmentListing($0, view) }
            listings[location.repository] = attachments
            let isAttached =
                try location.isTag
                ? !wanted.includesParts && attachments?.isAttached(tag: row, &reader) == true
                : attachments?.isAttached(manifest: row.digest, &reader) == true
            if isAttached {
                guard wanted.query.onlyPinned else { continue }
                // A list of pinned content omits an unpinned image, so its pinned attachment needs its own row.
                let tag =
                    location.isTag ? name.split(separator: ":").last.flatMap { try? Tag(String($0)) } : nil
                guard let subject = try tag?.subject ?? reader.manifest(row.digest)?.subject?.digest else {
                    continue
                }
                let isImagePinned = try view.names(of: subject).contains {
                    RepositoryKey($0)?.repository == location.repository && wanted.isPinned($0)
                }
                if isImagePinned { continue }
            }
            let image = try reader.image(row.digest)
            items.append(
                ContentItem(
                    kind: .image, name: name, digest: "\(row.digest)", platforms: image.platforms,
                    isWhole: image.isWhole, bytes: image.bytes, lastUsed: row.used,
                    isPrivate: row.access == .private, isPinned: wanted.isPinned(row.name),
                    attachments: try attachments?.count(of: row, &reader) ?? 0))
        }
        return (items, rows.count == stepNames ? rows.last?.name : nil)
    }

    /// Returns whether a manifest was pulled by digest: no tag or index of its repository refers to it.
    private static func isUnreferenced(_ row: ListedName, in repository: String, _ view: StoreView) throws
        -> Bool
    {
        guard let at = row.name.utf8.lastIndex(of: UInt8(ascii: "@")) else { return false }
        let part = "oci-part/\(repository.dropFirst(Repository.prefix.count))\(row.name[at...])"
        return try !view.has(part) && !view.isNamed(row.digest, prefix: repository + ":")
    }

    // MARK: modules

    /// The files of one module version, which are adjacent in name order.
    private struct Files {
        /// `go/golang.org/x/net@v0.34.0`
        var version: Substring
        /// The last name before these files.
        var before: String
        var bytes: Int64 = 0
        var used = Date.distantPast
        var access = Visibility.public
        var hasZip = false
        var hasMod = false
    }

    private static func modules(
        after last: String, _ view: StoreView, _ wanted: ContentFilter
    ) throws -> ([ContentItem], String?) {
        let rows = try view.names(prefix: "go/", after: last, limit: stepNames)
        let isLast = rows.count < stepNames
        var items: [ContentItem] = []
        var files: Files?
        func end() {
            guard let version = files, version.hasZip || version.hasMod && wanted.includesParts else {
                return
            }
            let (stored, name) = ("\(version.version).zip", String(version.version.dropFirst(3)))
            guard wanted.matches(name, stored: stored, version.access, version.used) else { return }
            items.append(
                ContentItem(
                    kind: .module, name: name, isWhole: version.hasZip, bytes: version.bytes,
                    lastUsed: version.used, isPrivate: version.access == .private,
                    isPinned: wanted.isPinned(stored)))
        }
        var before = last
        for row in rows {
            defer { before = row.name }
            let dot = row.name.utf8.lastIndex(of: UInt8(ascii: ".")) ?? row.name.endIndex
            let (version, kind) = (row.name[..<dot], row.name[dot...])
            guard [".info", ".mod", ".zip"].contains(kind) else {
                end()
                files = nil
                continue
            }
            if files?.version != version {
                end()
                files = Files(version: version, before: before)
            }
            files?.bytes += row.size
            let used = max(row.used, files?.used ?? row.used)
            files?.used = used
            if row.access == .private { files?.access = .private }
            if kind == ".zip" { files?.hasZip = true }
            if kind == ".mod" { files?.hasMod = true }
        }
        // The last version may have more files in the next batch.
        if isLast { end() }
        return (items, isLast ? nil : files?.before ?? before)
    }
}

/// Decides which names match a query.
struct ContentFilter: Sendable {
    private let parts: [[UInt8]]
    private let patterns: [TextPattern]
    private let pins: [TextPattern]
    fileprivate let query: ContentQuery
    private let unusedSince: Date?

    init(_ query: ContentQuery, pins: [TextPattern], now: Date = Date()) {
        self.query = query
        self.pins = pins
        parts = query.names.filter { !$0.contains("*") }.map { Array($0.utf8) }
        patterns = query.names.filter { $0.contains("*") }.map { TextPattern($0) }
        unusedSince = query.unusedFor.map { now.addingTimeInterval(-Double($0)) }
    }

    var includesParts: Bool { query.includesParts }

    func isPinned(_ stored: String) -> Bool { pins.contains { $0.matches(stored) } }

    /// - Parameter stored: the reference name in the store, against which pins are matched.
    func matches(_ name: String, stored: String, _ access: Visibility, _ used: Date) -> Bool {
        matches(name, access, used) && (!query.onlyPinned || isPinned(stored))
    }

    func matches(_ name: String, _ access: Visibility, _ used: Date) -> Bool {
        if access == .private, !query.includesPrivate { return false }
        if let unusedSince, used > unusedSince { return false }
        return query.names.isEmpty || parts.contains { Self.contains($0, in: name) }
            || patterns.contains { $0.matches(name) }
    }

    private static func contains(_ part: [UInt8], in name: String) -> Bool {
        var name = name
        return name.withUTF8 { name in
            guard let first = part.first else { return true }
            guard part.count <= name.count else { return false }
            return (0...(name.count - part.count)).contains { start in
                name[start] == first && part.indices.allSatisfy { name[start + $0] == part[$0] }
            }
        }
    }
}
