import Support

extension ChunkStore {
    /// Looks up several names and an object in one step and caches the results, including negative ones, so
    /// that the following lookups are answered from memory. Each step costs two thread switches, which delay
    /// the upstream request on a miss. Deduplicated objects are skipped, because opening a recipe counts as a
    /// read.
    /// - Throws: the error from reading the index. Nothing is cached then, and the next lookup retries.
    public func lookAhead(_ names: [ReferenceName], _ digest: Digest) async throws {
        if index.suspectReason != nil { return }
        let names = names.filter { !cache.knows($0) }.map { (name: $0, version: cache.version(of: $0)) }
        let version = cache.knows(digest) ? nil : cache.version(of: digest)
        guard !names.isEmpty || version != nil else { return }
        let (references, lookup) = try await index.readers.read { connection in
            (
                try names.map { try connection.placedReference($0.name) },
                try version == nil || connection.blob(digest)?.location == .recipe
                    ? nil : self.blobReader.load(digest, with: connection)
            )
        }
        for ((name, version), found) in zip(names, references) {
            if let (reference, location) = found {
                cache.fill(reference, at: location, version: version)
            } else {
                cache.fill(absent: name, version: version)
            }
        }
        guard let version else { return }
        switch lookup {
        case .cached(let cached): cache.fill(cached, version: version)
        case .absent: cache.fill(absent: digest, version: version)
        // The regular lookup handles these cases.
        case .unproven, .unprovenRecipe, .moved, .damaged, nil: break
        }
    }
}
