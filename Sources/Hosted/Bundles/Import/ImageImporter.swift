import ChunkStore
import OCI
import PullThrough
import Routing
import Support

/// The reason why a part of an image is rejected.
struct ImageImportError: Error, Equatable, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}

/// Imports the manifests and blobs of images, under the names that the registry endpoints look up.
struct ImageImporter: Sendable {
    let store: ChunkStore
    let registries: RegistryDirectory
    let audit: any AuditLog
    let tally: ImportCounters
    let clock: StoreClock
    let hosted: HostedImport?

    /// Imports one blob, or only sets its names if it is already cached.
    /// - Parameters:
    ///   - slice: the blob's bytes, or nil if the store already has it.
    ///   - rebuilt: in place of `slice`, a sealed layer that was rebuilt from a delta.
    ///   - references: the blob's references, all of which must have image names.
    /// - Throws: `ImageImportError` if a name does not match the content, `StoreError.digestMismatch`, or the
    ///   store's other errors.
    func importBlob(
        _ digest: Digest, from slice: FileSlice?, rebuilt: Ingest? = nil, references: [Reference]
    ) async throws {
        var (wanted, pushed) = ([Reference](), [Reference]())
        do {
            try await check(references, of: digest, from: slice)
            for reference in references {
                if hosted?.claims(reference) == true {
                    pushed.append(reference)
                } else if let merged = try await merged(reference) {
                    wanted.append(merged)
                }
            }
        } catch {
            await rebuilt?.abandon()
            throw error
        }
        if let rebuilt {
            _ = try await rebuilt.publish(wanted)
        } else if let slice {
            let ingest = try await BlobImporter(store).copy(slice, expecting: digest, progress: tally.read)
            _ = try await ingest.publish(wanted)
        } else {
            for reference in wanted { try await store.setReference(reference) }
        }
        for reference in wanted where reference.name.text.hasPrefix(Repository.prefix) {
            audit.record(
                AuditEvent(.import, reference.name.text, origin: reference.origin.text, digest: "\(digest)"))
        }
        for reference in pushed { hosted?.add(reference) }
        noteUnknown(references)
    }

    /// Adds a note for each repository that is imported but cannot be pulled, because its registry is
    /// unknown.
    private func noteUnknown(_ references: [Reference]) {
        for reference in references {
            guard case .link(let repository, _) = StoredImageName(reference.name),
                registries.upstream(repository.registry) == nil,
                registries.discovered(repository.registry) == nil
            else { continue }
            tally.note(
                "clients cannot pull \(repository): \(RegistryDirectoryError.unknown(repository.registry))")
        }
    }

    private func check(_ references: [Reference], of digest: Digest, from slice: FileSlice?) async throws {
        var read: Listed?
        for reference in references {
            switch StoredImageName(reference.name) {
            case .link(_, let named):
                guard named == digest else {
                    throw ImageImportError(
                        "\(reference.name): the name does not match the digest of its content, \(digest)")
                }
            case .part(_, let child):
                if read == nil { read = try await listed(by: digest, from: slice) }
                guard read?.children.contains(child) == true else {
                    throw ImageImportError("\(reference.name): not listed in manifest \(digest)")
                }
            case .subject(_, let subject, let named):
                if read == nil { read = try await listed(by: digest, from: slice) }
                guard named == digest, read?.subject == subject else {
                    throw ImageImportError(
                        "\(reference.name): manifest \(digest) is listed as a referrer of this image, but its digest or subject field does not match"
                    )
                }
            case .tag:
                guard let type = reference.contentType, MediaType.isManifest(type) else {
                    throw ImageImportError(
                        "\(reference.name): expected a manifest, but the media type is "
                            + "\(reference.contentType ?? "none")")
                }
            case nil: throw ImageImportError("\(reference.name): invalid image name")
            }
        }
    }

    private struct Listed {
        var children: Set<Digest> = []
        var subject: Digest?
    }

    /// Returns the children and subject of a manifest. The result is empty if the bytes are not a manifest.
    private func listed(by digest: Digest, from slice: FileSlice?) async throws -> Listed {
        var bytes: [UInt8] = []
        if let slice {
            if slice.count <= Manifest.limit { bytes = try await FileBytes.read(slice) }
        } else if let object = try await store.object(digest), object.size <= Manifest.limit {
            bytes = try await object.wholeBytes(atMost: Manifest.limit)
        }
        guard let manifest = try? Manifest(parsing: bytes) else { return Listed() }
        return Listed(children: Set(manifest.children.map(\.digest)), subject: manifest.subject?.digest)
    }

    /// Merges an imported reference with the cached one. Returns nil if the cached reference stays unchanged.
    private func merged(_ given: Reference) async throws -> Reference? {
        guard let cached = try await store.reference(given.name) else { return given }
        if cached.digest == given.digest {
            var merged = cached
            if given.access == .public { merged.access = .public }
            merged.checked = max(cached.checked, given.checked)
            return merged == cached ? nil : merged
        }
        guard case .tag = StoredImageName(given.name) else { return nil }
        // An import never moves a tag to an older target, and never moves a pinned tag. A cached timestamp in
        // the future comes from a wrong clock and is ignored.
        guard given.checked > cached.checked || cached.checked > clock.now.addingTimeInterval(300) else {
            return nil
        }
        let pins = try await store.pins()
        return pins.contains { TextPattern($0).matches(given.name.text) } ? nil : given
    }
}
