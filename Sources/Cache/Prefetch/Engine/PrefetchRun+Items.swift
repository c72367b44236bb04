import GoModule
import GoProxyCore
import OCI
import Support

/// Fetches and parses each kind of item.
extension PrefetchRun {
    func fetch(_ item: Item, progress: @Sendable (Int64) -> Void) async throws(ContentFailure) -> Outcome {
        func ensure(_ id: ContentID) async throws(ContentFailure) -> StoredContent {
            do { return try await content.ensure(id, options: options, progress: progress) } catch {
                // Callers check the store at the end, because later items may also evict earlier ones.
                guard error.kind == .noSpace else { throw error }
                return StoredContent(size: 0)
            }
        }
        func file(_ content: String, _ stored: StoredContent) -> PrefetchPlan.File {
            PrefetchPlan.File(name: "\(item)", content: content, bytes: stored.size)
        }
        switch item {
        case .single(let id, _): _ = try await ensure(id)
        case .image(.blob(let repository, let digest, _, _)):
            return .fetched(file("\(digest)", try await ensure(.blob(repository, digest))))
        case .image(.referrers(let repository, let digest)):
            return .attachments(
                referrers: try await content.referrers(of: digest, in: repository, options: options))
        case .image(.companion(let image)):
            return .attachments(tagged: [
                try await ensure(.manifest(image.repository, image.manifest)).manifestDigest
            ])
        case .image(.manifest(let image)), .image(.attachment(let image)):
            let stored = try await ensure(.manifest(image.repository, image.manifest))
            if case .tag = image.manifest, pins?.wasPinned(image) == true {
                report(.problem("\(item) is pinned and was not updated; unpin it to update it"))
            } else if let warning = stored.warning {
                report(.problem("\(item) was served from the cache and may be outdated: \"\(warning)\""))
            }
            let digest = Digest(image.digest?.algorithm ?? .sha256, of: stored.bytes)
            do {
                return .manifest(file("\(digest)", stored), try Manifest(parsing: stored.bytes), digest)
            } catch {
                throw ContentFailure(.invalid, "\(error)")
            }
        case .module(.named(let path, let query)): return .resolved(try await resolve(path, query))
        case .module(.news(let path)):
            if let version = try await newest(of: path, nil) { _ = try await optional(.mod(path, version)) }
        case .module(let module):
            let stored = try await ensure(.go(module.request))
            if case .sum = module { break }
            guard case .graph = module else { return .fetched(file("go/\(module)", stored)) }
            do {
                // Comments may be in any encoding.
                let text = String(decoding: stored.bytes, as: UTF8.self)
                return .requirements(
                    file("go/\(module)", stored), try GoModFile(parsing: text, isDependency: true))
            } catch {
                throw ContentFailure(.invalid, "fetched, but its requirements cannot be parsed: \(error)")
            }
        }
        return .done
    }

    /// Resolves a name to a version. If no module has that path, it may be a package, so its parent paths are tried.
    /// - Parameter first: the failure for the name as it was written, which is the one to report.
    private func resolve(_ path: ModulePath, _ query: VersionQuery?, after first: ContentFailure? = nil)
        async throws(ContentFailure) -> ModuleIdentity
    {
        let stored: StoredContent
        do {
            stored = try await content.ensure(.go(WarmList.Item.named(path, query).request), options: options)
        } catch {
            if error.kind == .cancelled || error.isInterruption { throw error }
            guard error.kind == .notFound else { throw first ?? error }
            // A static file proxy supports neither `@latest` nor `v1`. For both, the go command falls back to
            // the version list.
            if let version = try await newest(of: path, query) {
                return ModuleIdentity(path: path, version: version)
            }
            guard let slash = path.text.lastIndex(of: "/"),
                let parent = try? ModulePath(String(path.text[..<slash]))
            else { throw first ?? error }
            return try await resolve(parent, query, after: first ?? error)
        }
        guard let info = VersionInfo(parsing: stored.bytes), let version = try? ModuleVersion(info.version)
        else {
            throw ContentFailure(.invalid, "the response contains no version")
        }
        return ModuleIdentity(path: path, version: version)
    }

    /// Returns the latest version in the module's version list.
    /// - Parameter query: a version prefix such as `v1`, or nil for all versions.
    private func newest(of path: ModulePath, _ query: VersionQuery?) async throws(ContentFailure)
        -> ModuleVersion?
    {
        try await optional(.list(path)).flatMap { VersionList.newest(in: $0, beginningWith: query?.text) }
    }

    /// Returns nil if the node cannot provide the document.
    func optional(_ request: GoRequest) async throws(ContentFailure) -> [UInt8]? {
        do { return try await content.ensure(.go(request), options: options).bytes } catch {
            if error.kind == .cancelled || error.isInterruption { throw error }
            return nil
        }
    }
}
