import ChunkStore
import DeltaTransfer
import HTTPFront
import HostedLog
import NIOCore
import OCI
import PullThrough
import RegistryCore
import Replication
import Support

/// Manifests and tags of hosted registries.
extension PushEndpoint {
    package func put(
        _ reference: ManifestReference, tags: [Tag], _ admitted: AdmittedChange
    ) async throws(RegistryError) -> Response {
        let announced = admitted.request.bodyLength
        guard announced ?? 0 <= Manifest.limit else { throw Self.manifestTooLarge }
        try await checkQuota(admitted, adding: announced ?? 0)
        var body = BudgetedBody(.pushedManifests, size: announced ?? Manifest.limit)
        defer { body.reservation?.release() }
        try await receive(into: &body, admitted)
        let bytes = body.bytes
        var (tags, digest) = (tags, Digest(of: bytes))
        switch reference {
        case .tag(let tag): tags.insert(tag, at: 0)
        case .digest(let named):
            digest = Digest(named.algorithm, of: bytes)
            guard digest == named else {
                throw RegistryError(
                    .badRequest, .digestInvalid,
                    "the uploaded manifest has the digest \(digest), not \(named)")
            }
        }
        let content = try parseManifest(bytes, contentType: admitted.request.headers["Content-Type"])
        if announced == nil { try await checkQuota(admitted, adding: Int64(bytes.count)) }
        var warning: String?
        if admitted.registry.isExternal {
            let isQueued = try await pushThrough(
                bytes, as: digest, content.manifest, type: content.type, tags: tags, admitted)
            if isQueued { warning = "queued: \(admitted.registry.host) does not have this image yet" }
        } else {
            let push = ManifestPush(
                to: admitted.repository, bytes: bytes, digest: digest, content: content.manifest,
                mediaType: content.type,
                tags: tags)
            do {
                warning = try await self.content.push(
                    push, to: admitted.registry, by: admitted.admission.user
                ).warning
            } catch {
                throw refusal(error, admitted)
            }
            service.pushSucceeded(to: admitted.repository)
            service.deltas?.imageWasPushed(content.manifest, as: digest, to: admitted.repository)
        }
        let named =
            tags.isEmpty ? ["\(admitted.repository)@\(digest)"] : tags.map { "\(admitted.repository):\($0)" }
        for name in named { record(.push, name, admitted, digest: digest) }
        var response = created("manifests/\(digest)", digest, admitted).warning(warning)
        if let subject = content.manifest.subject { response.headers.add("OCI-Subject", "\(subject.digest)") }
        if case .digest = reference {
            // Some clients refuse a response with more than 100 header lines.
            let names = tags.map(\.text)
            for value in names.count <= 64 ? names : [names.joined(separator: ", ")] {
                response.headers.add("OCI-Tag", value)
            }
        }
        return response
    }

    private static let descriptorLimit = 20_000
    private static let manifestTooLarge = RegistryError(
        .contentTooLarge, .sizeInvalid, "the manifest is larger than \(Manifest.limit) bytes")

    private func receive(into body: inout BudgetedBody, _ admitted: AdmittedChange)
        async throws(RegistryError)
    {
        while true {
            let part: ByteBuffer?
            do throws(UploadFailure) { part = try await admitted.request.upload?.next() } catch {
                throw RegistryError(.badRequest, .manifestInvalid, "\(error)")
            }
            guard let part else { return }
            guard body.bytes.count + part.readableBytes <= Int(Manifest.limit) else {
                throw Self.manifestTooLarge
            }
            await body.append(part.readableBytesView)
        }
    }

    private func parseManifest(
        _ bytes: [UInt8], contentType header: String?
    ) throws(RegistryError) -> (manifest: Manifest, type: String) {
        let manifest: Manifest
        do throws(ManifestError) { manifest = try Manifest(parsing: bytes) } catch {
            throw RegistryError(.badRequest, .manifestInvalid, "\(error)")
        }
        let told = header.map { ManifestType.essence($0) }
        if let told, let own = manifest.mediaType, MediaType.isManifest(own), told != own {
            throw RegistryError(
                .badRequest, .manifestInvalid,
                "Content-Type is \(QuotedText(told)), but the manifest's mediaType is \(own)")
        }
        if let own = manifest.mediaType, !own.isEmpty, !MediaType.isJSON(own) {
            throw RegistryError(
                .badRequest, .manifestInvalid,
                "the manifest's mediaType \(QuotedText(own)) is not a JSON type; use \(MediaType.manifest)")
        }
        let type = manifest.type(told: told ?? MediaType.octets)
        guard manifest.isSubstantial else {
            throw RegistryError(.badRequest, .manifestInvalid, "the manifest references no content")
        }
        guard manifest.unreadable == 0 else {
            throw RegistryError(
                .badRequest, .manifestInvalid, "the manifest contains a descriptor with an invalid digest")
        }
        guard manifest.layers.count + manifest.manifests.count <= Self.descriptorLimit else {
            throw RegistryError(
                .badRequest, .manifestInvalid,
                "the manifest lists more than \(Self.descriptorLimit) layers and manifests; split the artifact"
            )
        }
        return (manifest, type)
    }

    func delete(_ key: HostedKey, _ admitted: AdmittedChange) async throws(RegistryError) -> Response {
        if case .blob(let repository, let digest) = key,
            content.hosted.read({ $0.manifest(digest, in: repository) }) != nil
        {
            let tables = content.tables
            do { try content.hosted.read { try tables.check($0.deleting(key), to: key.group, in: $0) } } catch
            {
                throw refusal(error, admitted)
            }
            throw RegistryError(
                .notFound, .blobUnknown, "\(digest) is a manifest: delete it at manifests/\(digest)")
        }
        let warning: String?
        do { warning = try await content.delete(key, by: admitted.admission.user).warning } catch {
            throw refusal(error, admitted)
        }
        record(.delete, key.description, admitted)
        return Response(status: .accepted).warning(warning)
    }
}

extension Response {
    /// Returns this response with a `Warning` header, if there is a text. The text must not contain quotes.
    package func warning(_ text: String?) -> Response {
        var response = self
        if let text { response.headers.add("Warning", "299 - \"\(text)\"") }
        return response
    }
}
