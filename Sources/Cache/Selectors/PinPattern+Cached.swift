import ChunkStore
import GoModule
import OCI
import StatusReport
import Support

extension PinPattern {
    /// Resolves a name to cached content. It accepts the names that `edgenode ls` shows, those that `warm`
    /// and `pin` accept, and the store's reference names.
    ///
    /// An image without a tag means all of its tags, and a module without a version means all of its
    /// versions.
    /// - Throws: `CommandFailure.usage` for an invalid name.
    package func cached(_ text: String, in store: ChunkStore) async throws -> ContentTarget {
        let argument = TextDecoding.word(text)
        if let rest = argument.removing(prefix: "oci/") { return try await cachedImage(rest, in: store) }
        if let rest = argument.removing(prefix: "go/") { return try Self.cachedModule(rest) }
        switch subject(argument) {
        case .image(let image): return try await cachedImage(image, in: store)
        case .module(let module):
            // The name may be an image of a registry that is no longer configured.
            if !module.contains("@"), let image = try? ImageReference(parsing: module),
                try await Self.isCached(image.repository, in: store)
            {
                return .repository(image.repository)
            }
            return try Self.cachedModule(module)
        }
    }

    private func cachedImage(_ text: String, in store: ChunkStore) async throws -> ContentTarget {
        let literal: ImageReference
        do throws(RegistryNameError) { literal = try directory.image(parsing: text) } catch {
            throw CommandFailure(.usage, "\(error); specify a name as shown by `edgenode ls`")
        }
        // A cached image already has its canonical name, which rewrite rules would change again.
        var image = literal
        if try await !Self.isCached(literal.repository, in: store), let resolved = try? reference(text) {
            image = resolved
        }
        let name = text.split(separator: "/").last ?? ""
        guard name.contains(":") || name.contains("@") else { return .repository(image.repository) }
        return .manifest(image.repository, image.manifest)
    }

    private static func isCached(_ repository: Repository, in store: ChunkStore) async throws -> Bool {
        try await store.look { view in
            for mark in [":", "@"] {
                let prefix = "\(Repository.prefix)\(repository)\(mark)"
                if try !view.names(prefix: prefix, after: prefix, limit: 1).isEmpty { return true }
            }
            return false
        }
    }

    private static func cachedModule(_ text: String) throws(CommandFailure) -> ContentTarget {
        let parts = text.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
        let path = try CommandFailure.wrapping(.usage) { try ModulePath(String(parts[0])) }
        guard parts.count == 2, !["", "*"].contains(parts[1]) else { return .module(path) }
        do throws(ModuleVersionError) {
            return .version(ModuleIdentity(path: path, version: try ModuleVersion(parts[1])))
        } catch {
            throw CommandFailure(.usage, "\(error); specify a version as shown by `edgenode ls`")
        }
    }
}
