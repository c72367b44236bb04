import Access
import ChunkStore
import Glibc
import GoModule
import GoProxyCore
import HTTPFront
import HostedLog
import ProxyFront
import PullThrough
import Replication
import Support

/// `PUT /<module>/@v/<version>.zip`, and the reading of the modules of a `[[go.hosted]]` (docs/hosting/hosting.md).
extension ModulePublisher: ModuleHost {
    package func publish(_ request: Request, at front: GoModuleResponder) -> Answer {
        guard let parsed = try? GoRequest(parsing: request.target), case .zip(let path, let version) = parsed
        else {
            return .now(.text(.notFound, "modules are published with PUT /<module>/@v/<version>.zip"))
        }
        guard front.configuration.hosted.contains(where: { $0.modules.matches(path) }) else {
            return .now(GoResponses.denied("\(path) does not match any [[go.hosted]] of this node"))
        }
        let module = ModuleIdentity(path: path, version: version)
        return front.admitting(request, to: path) { admission in
            if let refusal = admission.refusal(of: .push, on: .module(path), request) {
                return .now(GoResponses.refused(refusal))
            }
            return .later { await self.publish(module, request, admission, at: front) }
        }
    }

    private func publish(
        _ module: ModuleIdentity, _ request: Request, _ admission: Admission, at front: GoModuleResponder
    ) async -> Response {
        guard let upload = request.upload else {
            return .text(.badRequest, "the request body must be the module zip")
        }
        upload.admit()
        do {
            let announced = request.headers["Content-Length"].flatMap { DecimalNumber.parse($0.utf8) }
            let file = try await receive(upload, announcedSize: announced, in: front.configuration.workFolder)
            let (outcome, acknowledgement) = try await publish(module, file, by: admission.user)
            if outcome == .published {
                front.audit.record(
                    AuditEvent(.push, "go/\(module)", client: request.client, reason: admission.user))
            }
            let state = outcome == .cached ? "was already published" : "is published"
            let notice = acknowledgement.warning.map { "; \($0)" } ?? ""
            return Response.text(outcome == .cached ? .ok : Status(201), "\(module) \(state)\(notice)")
                .warning(acknowledgement.warning)
        } catch let failure as ReplicationError {
            return .text(
                failure.isFull ? Status(507, reason: "Insufficient Storage") : .serviceUnavailable,
                "\(failure)",
                headers: ["Retry-After": "10"])
        } catch let refusal as Refusal {
            if case .taken = refusal {
                return .text(Status(409), "conflict: \(refusal); published versions are immutable")
            }
            return .text(.badRequest, "bad request: \(refusal)")
        } catch let failure as UploadFailure {
            return .text(failure == .stalled ? .requestTimeout : .badRequest, "\(failure)")
        } catch let failure as ModuleZipWriter.Failure {
            if case .tooLarge = failure { return .text(.contentTooLarge, "\(failure)") }
            return .text(
                Status(507, reason: "Insufficient Storage"), "\(failure)", headers: ["Retry-After": "60"])
        } catch {
            return .text(
                .serviceUnavailable, "failed to store \(module): \(error)",
                headers: ["Retry-After": "60"])
        }
    }

    /// Writes a request body to an unnamed file, which disappears with its last reference.
    private func receive(_ upload: RequestUpload, announcedSize: Int64?, in folder: String) async throws
        -> FileSlice
    {
        let limit = ZipLimits.module.packedByteCount
        let tooLarge = ModuleZipWriter.Failure.tooLarge("the module zip is larger than \(limit >> 20) MiB")
        // Before the first read, which sends "100 Continue".
        guard announcedSize ?? 0 <= limit else { throw tooLarge }
        let file = try ModuleZipWriter.unnamedFile(in: folder)
        var count: Int64 = 0
        while let part = try await upload.next() {
            guard count + Int64(part.readableBytes) <= limit else { throw tooLarge }
            let start = count
            try await FileBytes.onThread {
                try part.withUnsafeReadableBytes { bytes in
                    var done = 0
                    while done < bytes.count {
                        let written = pwrite(
                            file.descriptor, bytes.baseAddress.map { $0 + done }, bytes.count - done,
                            Int(start) + done)
                        guard written > 0 || errno == EINTR else {
                            throw ModuleZipWriter.Failure.unwritable(errno)
                        }
                        done += max(0, written)
                    }
                }
            }
            count += Int64(part.readableBytes)
        }
        return FileSlice(file: file, range: 0..<count)
    }

    // MARK: reading

    package func fetch(_ resource: GoResource) async -> GoProxyError? {
        await content.replicator.waitUntilReady()
        guard let version = resource.version else {
            do { try content.checkIsKnown(resource.module.text) } catch {
                return .unavailable("\(error)")
            }
            // `@latest` needs the files of the newest version. The list needs none.
            guard resource.kind == .latest,
                let newest = VersionList.newest(of: versions(of: resource.module))
            else { return nil }
            let module = ModuleIdentity(path: resource.module, version: newest)
            if (try? await content.store.reference(ModuleFile(module, .info).name)) == nil {
                try? await content.fetchModule(HostedGroup(module))
            }
            return nil
        }
        guard (try? await content.store.reference(resource.name)) == nil else { return nil }
        do {
            try await content.fetchModule(
                HostedGroup(ModuleIdentity(path: resource.module, version: version)))
        } catch {
            // On a full disk, the file can still be relayed from a peer.
            guard content.store.refusal == nil else { return nil }
            guard error.isLost else { return .unavailable("\(error)") }
            return GoProxyError(.notFound, GoResponses.problem(404, "\(error)"))
        }
        return nil
    }

    package func versions(of module: ModulePath) -> [ModuleVersion] {
        content.hosted.versions(ofModule: module.text).compactMap(\.module?.version)
    }

    package func isRemoved(_ module: ModuleIdentity) -> Bool {
        let key = HostedKey.module("\(module)")
        return content.hosted.read { $0.record(key) != nil && !$0.exists(key) }
    }
}
