import ChunkStore
import Glibc
import GoGit
import GoModule
import GoProxyCore
import HostedLog
import PullThrough
import Replication
import Support

import struct FoundationEssentials.Date

/// Stores the zips of modules that are published to this node. Versions are immutable: publishing the same
/// contents again succeeds, and different contents are rejected.
package final class ModulePublisher: Sendable {
    package enum Outcome: Sendable {
        case published
        case cached
    }

    /// The reason why a zip is rejected.
    package enum Refusal: Error, Equatable, CustomStringConvertible {
        case unfit(String)
        /// The version already exists with different contents.
        case taken(String)

        package var description: String {
            switch self {
            case .unfit(let reason), .taken(let reason): reason
            }
        }
    }

    private let intake: ModuleImporter
    package let content: ReplicatedContent
    private let clock: StoreClock
    /// Held while a version is validated and stored, so that waiting publications hold no parsed data.
    private let lock = AsyncMutex()

    package init(_ intake: ModuleImporter, content: ReplicatedContent, clock: StoreClock) {
        (self.intake, self.content, self.clock) = (intake, content, clock)
    }

    /// - Parameter zip: the whole file.
    /// - Throws: `Refusal`, `ReplicationError`, or an error from reading the file or writing the store. A failure
    ///   after the first byte was stored can be repaired by publishing the same zip again.
    package func publish(
        _ module: ModuleIdentity, _ zip: FileSlice, by user: String? = nil
    ) async throws -> (outcome: Outcome, acknowledgement: Acknowledgement) {
        var outcome = Outcome.published
        let acknowledgement = try await content.publish(module: HostedGroup(module), by: user) { last in
            if content.hosted.read({ $0.module("\(module)") != nil }) { outcome = .cached }
            return try await lock.locked { try await store(module, zip, sum: last?.sum) }
        }
        return (outcome, acknowledgement)
    }

    /// - Parameter sum: the checksum that the zip must have.
    private func store(_ module: ModuleIdentity, _ zip: FileSlice, sum: String?) async throws -> ModuleRecord
    {
        let goMod = try await Self.goMod(of: module, in: zip)
        let now = clock.now
        let info = VersionInfo.bytes(
            version: "\(module.version)", time: CommitTime(Int64(now.timeIntervalSince1970)).text)
        let claim = ModuleClaim(from: .imported, at: now, access: .private)
        do {
            // A conflicting zip is rejected before anything is stored.
            _ = try await intake.importFile(
                try ModuleFile(module, .zip), from: zip,
                claim: ModuleClaim(from: .imported, at: now, h1: sum, access: .private), progress: { _ in },
                beforehand: {
                    _ = try await intake.importFile(try ModuleFile(module, .mod), goMod, claim: claim)
                    _ = try await intake.importFile(try ModuleFile(module, .info), info, claim: claim)
                })
        } catch let refusal as ModuleImportError {
            throw Refusal.taken("\(refusal)")
        }
        var files: [ModuleFile.Kind: Reference] = [:]
        for kind in ModuleFile.Kind.allCases {
            files[kind] = try await intake.store.reference(try ModuleFile(module, kind).name)
        }
        // A full store may have evicted a file already.
        guard let record = ModuleRecord(files) else { throw StoreError.noSpace }
        return record
    }

    /// Validates a zip by the rules of the go command and returns its go.mod.
    private static func goMod(of module: ModuleIdentity, in zip: FileSlice) async throws -> [UInt8] {
        guard module.path.admits(module.version), !module.version.isIncompatible, !module.version.isPseudo
        else {
            throw Refusal.unfit(
                "\(module): the version must be vX.Y.Z and match the major version of the module path")
        }
        do {
            return try await ZipDirectory.reading(zip) { directory, read in
                let report = try directory.verify(as: module, because: "it is published", read: read)
                if let anomaly = report.firstHostile {
                    throw Refusal.unfit("\(module): \(anomaly)")
                }
                guard let bytes = try directory.contents(of: Array("\(module)/go.mod".utf8), read: read)
                else {
                    throw Refusal.unfit("\(module): the zip has no \(module)/go.mod")
                }
                let declared = RepositoryModule.declared(in: bytes)
                guard declared == module.path.text else {
                    throw Refusal.unfit("\(module): its go.mod declares the module \(QuotedText(declared))")
                }
                return bytes
            }
        } catch let refusal as InvalidZip {
            throw Refusal.unfit("\(module): \(refusal)")
        }
    }
}
