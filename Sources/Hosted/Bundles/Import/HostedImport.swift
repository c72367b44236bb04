import ChunkStore
import GoModule
import HostedLog
import OCI
import PullThrough
import Replication
import Support
import Synchronization

/// Collects the parts of an import that belong to hosted registries and hosted modules, and pushes them at its end.
/// Only the hosted log may create the references of such images.
final class HostedImport: Sendable {
    private let content: ReplicatedContent
    private let reservation: BlobReservation
    private let images = Mutex<[Repository: StoredImagePush]>([:])
    /// The module versions of which a file was imported, each with whether its zip was.
    private let modules = Mutex<[ModuleIdentity: Bool]>([:])

    init(_ content: ReplicatedContent) {
        (self.content, reservation) = (content, BlobReservation(in: content.hosted))
    }

    /// Returns whether an image's reference belongs to a hosted registry. If so, its blob is protected from now on.
    func claims(_ reference: Reference) -> Bool {
        guard let repository = StoredImageName(reference.name)?.repository,
            content.tables.registry(of: HostedGroup(repository)) != nil
        else { return false }
        reservation.add([reference.digest])
        return true
    }

    /// Notes a claimed reference whose blob is now stored.
    func add(_ reference: Reference) {
        guard let name = StoredImageName(reference.name), let type = reference.contentType,
            type != MediaType.octets
        else { return }
        images.withLock { images in
            var push =
                images.removeValue(forKey: name.repository)
                ?? StoredImagePush(to: name.repository, of: content)
            push.add(manifest: reference.digest, mediaType: type)
            if case .tag(_, let tag) = name { push.add(tag: tag.text, of: reference.digest) }
            images[name.repository] = push
        }
    }

    /// Notes a module file that is now stored under its name.
    func add(_ file: ModuleFile) async throws {
        guard content.tables.modules(of: HostedGroup(file.module)) != nil else { return }
        if let reference = try await content.store.reference(file.name) {
            reservation.add([reference.digest])
        }
        modules.withLock { $0[file.module] = $0[file.module] == true || file.kind == .zip }
    }

    func push(_ tally: ImportCounters, audit: any AuditLog) async throws {
        defer { reservation.release() }
        for (_, var push) in images.withLock({ $0 }).sorted(by: { "\($0.key)" < "\($1.key)" }) {
            let outcome = try await push.run()
            for (name, digest) in outcome.pushed {
                audit.record(AuditEvent(.push, name, origin: Origin.imported.text, digest: "\(digest)"))
            }
            for reason in outcome.refused { tally.refuse(reason) }
            for warning in outcome.warnings { tally.note(warning) }
        }
        for (module, hasZip) in modules.withLock({ $0 }).sorted(by: { $0.key < $1.key }) {
            guard hasZip else {
                if content.hosted.read({ $0.module("\(module)") == nil }) {
                    tally.note("\(module) is hosted, and is not published without its .zip file")
                    try await content.discardImport(of: module)
                }
                continue
            }
            guard let record = try await record(of: module) else {
                tally.refuse("\(module): a hosted module needs both its .mod and its .zip file")
                try await content.discardImport(of: module)
                continue
            }
            do {
                let acknowledgement = try await content.publish(stored: record, as: HostedGroup(module))
                audit.record(AuditEvent(.push, "\(module)", origin: Origin.imported.text, digest: record.sum))
                if let warning = acknowledgement.warning { tally.note(warning) }
            } catch let conflict as ReplicatedContent.VersionConflict {
                tally.refuse("\(conflict)")
                try await content.discardImport(of: module)
            } catch let error as ReplicationError {
                tally.refuse("\(module): \(error)")
                try await content.discardImport(of: module)
            }
        }
    }

    private func record(of module: ModuleIdentity) async throws -> ModuleRecord? {
        var files: [ModuleFile.Kind: Reference] = [:]
        for kind in ModuleFile.Kind.allCases {
            files[kind] = try await content.store.reference(try ModuleFile(module, kind).name)
        }
        // A module cache has no .info file for a version that the go command never had to resolve.
        if files[.info] == nil, var info = files[.mod] {
            let bytes = VersionInfo.bytes(version: module.version.text)
            (info.digest, info.size) = (Digest(of: bytes), Int64(bytes.count))
            reservation.add([info.digest])
            try await content.store.keep(bytes, expecting: info.digest, references: [], sync: true)
            files[.info] = info
        }
        reservation.add(files.values.map(\.digest))
        return ModuleRecord(files)
    }
}

extension StoredImageName {
    fileprivate var repository: Repository {
        switch self {
        case .tag(let repository, _), .link(let repository, _), .part(let repository, _),
            .subject(let repository, _, _):
            repository
        }
    }
}
