import Access
import DeltaTransfer
import HTTPFront
import OCI
import RegistryCore
import Routing
import Support
import Upstream

/// A request that modifies a registry or queries an upload (OCI distribution specification 1.1, "Push").
package struct HostedRequest: Sendable {
    package enum Action: Sendable {
        /// `POST blobs/uploads/`
        case begin(Beginning)
        /// `GET blobs/uploads/<id>`
        case status(String)
        /// `PATCH blobs/uploads/<id>`
        case append(String)
        /// `PUT blobs/uploads/<id>?digest=`
        case finish(String, Digest)
        /// `DELETE blobs/uploads/<id>`
        case cancel(String)
        /// `PUT manifests/<reference>`, with further tags from `?tag=`.
        case putManifest(ManifestReference, tags: [Tag])
        case deleteManifest(ManifestReference)
        case deleteBlob(Digest)
        /// `POST _deltas/<digest>?upload=`
        case applyDelta(Digest, upload: Digest)
    }

    package struct Beginning: Sendable {
        /// Set if the request body is the whole blob.
        package var digest: Digest?
        /// The digest of a blob that may be mounted from another repository instead.
        var mount: Digest?
        var from: String?
        package var algorithm = DigestAlgorithm.sha256
    }

    package let action: Action
    /// The repository name from the path.
    package let path: String
    package let namespace: String?

    package init(_ request: Request) throws(RegistryError) {
        let fields = try request.query.map { query throws(RegistryError) in try RegistryRequest.all(of: query)
        }
        let query = fields ?? []
        func value(_ name: String) -> String? { query.first { $0.0 == name && !$0.1.isEmpty }?.1 }
        func digest(_ name: String) throws(RegistryError) -> Digest? {
            try value(name).map { text throws(RegistryError) in try RegistryRequest.digest(text[...]) }
        }
        if DeltaRoute.blobTarget(of: request.target) != nil {
            let route = try DeltaRoute(request)
            guard request.method == .post, let upload = route.upload else { throw Self.unsupported }
            (action, path, namespace) = (
                .applyDelta(route.target, upload: upload), route.path, route.namespace
            )
            return
        }
        guard let (path, id) = Self.upload(request.target) else {
            let asked = try RegistryRequest(target: request.target, query: request.query)
            (self.path, namespace) = (asked.path, asked.namespace)
            switch (request.method, asked.endpoint) {
            case (.put, .manifest(let reference)):
                let tags = try query.filter { $0.0 == "tag" }.map { field throws(RegistryError) in
                    do throws(RegistryNameError) { return try Tag(field.1) } catch {
                        throw RegistryError(.badRequest, .manifestInvalid, "\(error)")
                    }
                }
                action = .putManifest(reference, tags: tags)
            case (.delete, .manifest(let reference)): action = .deleteManifest(reference)
            case (.delete, .blob(let digest)): action = .deleteBlob(digest)
            default: throw Self.unsupported
            }
            return
        }
        (self.path, namespace) = (path, value("ns"))
        switch request.method {
        case .post where id.isEmpty:
            var beginning = Beginning(
                digest: try digest("digest"), mount: try digest("mount"), from: value("from"))
            if let name = value("digest-algorithm") {
                guard let algorithm = DigestAlgorithm(rawValue: name) else {
                    throw RegistryError(
                        .badRequest, .digestInvalid, "\(DigestError.unsupportedAlgorithm(name))")
                }
                beginning.algorithm = algorithm
            }
            action = .begin(beginning)
        case .get where !id.isEmpty, .head where !id.isEmpty: action = .status(id)
        case .patch where !id.isEmpty: action = .append(id)
        case .delete where !id.isEmpty: action = .cancel(id)
        case .put where !id.isEmpty:
            guard let digest = try digest("digest") else {
                throw RegistryError(
                    .badRequest, .digestInvalid,
                    "the blob's digest is missing: end the URL with ?digest=sha256:...")
            }
            action = .finish(id, digest)
        default: throw Self.unsupported
        }
    }

    private static let unsupported = RegistryError(
        .methodNotAllowed, .unsupported, "this method is not supported for this endpoint",
        headers: ["Allow": "GET, HEAD"])

    /// Returns the repository and upload ID in a path. The ID is empty for `blobs/uploads/` itself.
    private static func upload(_ target: String) -> (path: String, id: String)? {
        guard target.hasPrefix("/v2/"),
            let path = PercentEncoding.decode(target.dropFirst(4)).flatMap({
                String(validating: $0, as: UTF8.self)
            })
        else { return nil }
        let suffix = "/blobs/uploads"
        if path.hasSuffix(suffix) { return (String(path.dropLast(suffix.count)), "") }
        guard let slash = path.lastIndex(of: "/"), path[..<slash].hasSuffix(suffix) else { return nil }
        return (String(path[..<slash].dropLast(suffix.count)), String(path[path.index(after: slash)...]))
    }
}

/// A request from an admitted client to modify a repository.
package struct AdmittedChange: Sendable {
    package let request: Request
    package let asked: HostedRequest
    package let repository: Repository
    package let registry: HostedRegistry
    package let admission: Admission

    package init(
        request: Request, asked: HostedRequest, repository: Repository, registry: HostedRegistry,
        admission: Admission
    ) {
        self.request = request
        self.asked = asked
        self.repository = repository
        self.registry = registry
        self.admission = admission
    }

    /// Returns the URL of a path below the repository, in the form that this client uses.
    package func location(_ rest: String) -> String {
        let query = asked.namespace.map { "?ns=\(PercentEncoding.encodeQuery($0))" } ?? ""
        return request.location(ofPath: "/v2/\(asked.path)/\(rest)\(query)")
    }

    /// The client's credentials for the target registry, which this node does not recognize as its own.
    package var credential: UpstreamCredential? {
        registry.passesCredentials ? admission.foreignCredential : nil
    }

    /// The reason why the request is denied, or nil if it is allowed or the upstream must verify the client's
    /// credentials.
    package var refusal: RegistryError? {
        let action: AccessAction =
            switch asked.action {
            case .deleteManifest, .deleteBlob: .delete
            case .begin, .status, .append, .finish, .cancel, .putManifest, .applyDelta: .push
            }
        if registry.isExternal, action == .delete {
            return RegistryError(
                .methodNotAllowed, .unsupported,
                "this node mirrors \(registry.host); delete from the registry itself",
                headers: ["Allow": "GET, HEAD, PUT"])
        }
        if credential != nil { return nil }
        return admission.refusal(of: action, on: .repository(repository), request).map { RegistryError($0) }
    }
}
