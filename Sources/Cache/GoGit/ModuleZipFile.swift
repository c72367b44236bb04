import Glibc
import GoModule
import Support
import Upstream

/// The zip of a version, built completely before any of it is served. Its file is unlinked and disappears
/// with its last reader.
struct ModuleZipFile: Sendable {
    private let file: OpenFile
    private let size: Int64
    private let name: String

    /// - Throws: `GitFailure.notFound` if the go command would also reject the module.
    static func make(
        _ identity: ModuleIdentity, of revision: GitRevision, _ module: GitModule, in folder: String
    ) async throws(GitFailure) -> ModuleZipFile {
        let commit = revision.commit.hash
        try await module.provide(.all, of: commit)
        let clone = module.clone
        let listingSize = try await clone.onThread { () throws(GitFailure) -> Int64 in
            var size: Int64 = 0
            try clone.repository.stream(GitModuleTree.listing(of: revision.folder, at: commit)) { bytes in
                size += Int64(bytes.count)
                return true
            }
            return size
        }
        let inputSize = listingSize + Int64(revision.goMod?.count ?? 0)
        return try await MemoryBudget.parsing.run(inputSize: inputSize) { () async throws(GitFailure) in
            try await clone.onThread { () throws(GitFailure) in
                try ModuleZipFile(identity, of: revision, clone.repository, in: folder)
            }
        }
    }

    /// Builds the zip. Blocks the calling thread.
    private init(
        _ identity: ModuleIdentity, of revision: GitRevision, _ repository: GitRepository, in folder: String
    ) throws(GitFailure) {
        let tree = try GitModuleTree(revision.folder, at: revision.commit.hash, in: repository)
        let members: [[UInt8]]
        do throws(ModuleFileRules.Refusal) {
            members = try ModuleFileRules.members(of: tree.files, goMod: revision.goMod)
        } catch {
            throw .notFound("\(identity) is not a valid module: \(error)")
        }
        let file: OpenFile
        do throws(ModuleZipWriter.Failure) { file = try ModuleZipWriter.unnamedFile(in: folder) } catch {
            throw GitFailure(error, writing: identity)
        }
        var writer = ModuleZipWriter(identity, to: file.descriptor)
        try tree.write(members, of: identity, to: &writer)
        do throws(ModuleZipWriter.Failure) { try writer.finish() } catch {
            throw GitFailure(error, writing: identity)
        }
        self.file = file
        size = writer.byteCount
        name = "git (\(identity.path))"
    }

    /// Returns a response with the requested range.
    func answer(to span: UpstreamRequest.Span?) -> UpstreamResponse {
        let start = min(span?.start ?? 0, size)
        let end = max(start, min(span?.end ?? size, size))
        var metadata = UpstreamMetadata()
        (metadata.offset, metadata.length, metadata.total) = (start, end - start, size)
        return UpstreamResponse(metadata: metadata, body: OpenFileBody(file, start..<end, name: name))
    }
}
