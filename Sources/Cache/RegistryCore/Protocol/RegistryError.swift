import HTTPFront
import OCI
import PullThrough
import Routing

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONEncoder

/// An error response of the registry (OCI distribution specification 1.1, "Error Codes").
package struct RegistryError: Error, Sendable, Equatable {
    package enum Code: String, Sendable, CaseIterable {
        case blobUnknown = "BLOB_UNKNOWN"
        case blobUploadInvalid = "BLOB_UPLOAD_INVALID"
        case blobUploadUnknown = "BLOB_UPLOAD_UNKNOWN"
        case digestInvalid = "DIGEST_INVALID"
        case manifestBlobUnknown = "MANIFEST_BLOB_UNKNOWN"
        case manifestInvalid = "MANIFEST_INVALID"
        case manifestUnknown = "MANIFEST_UNKNOWN"
        case nameInvalid = "NAME_INVALID"
        case nameUnknown = "NAME_UNKNOWN"
        case sizeInvalid = "SIZE_INVALID"
        case unauthorized = "UNAUTHORIZED"
        case denied = "DENIED"
        case unsupported = "UNSUPPORTED"
        case tooManyRequests = "TOOMANYREQUESTS"
        // Codes of the distribution project, for errors that the specification does not cover.
        case paginationNumberInvalid = "PAGINATION_NUMBER_INVALID"
        case unavailable = "UNAVAILABLE"
        case unknown = "UNKNOWN"

        package var kind: FailureKind {
            switch self {
            case .blobUnknown, .blobUploadUnknown, .manifestUnknown, .nameUnknown: .notFound
            case .unauthorized: .unauthorized
            case .denied: .denied
            case .tooManyRequests, .unavailable, .unknown: .unavailable
            case .blobUploadInvalid, .digestInvalid, .manifestBlobUnknown, .manifestInvalid, .nameInvalid,
                .sizeInvalid, .unsupported, .paginationNumberInvalid:
                .invalid
            }
        }
    }

    package let status: Status
    package let code: Code
    package let kind: FailureKind
    /// One sentence for the client's user.
    package var message: String
    /// The subject of the error: a digest, a tag or a repository.
    package var detail: [String: String] = [:]
    package var headers = Headers()

    /// - Parameter kind: the cause, if the code hides it from clients.
    package init(
        _ status: Status, _ code: Code, _ message: String, detail: [String: String] = [:],
        headers: Headers = [:], kind: FailureKind? = nil
    ) {
        self.status = status
        self.code = code
        self.kind = kind ?? code.kind
        self.message = message
        self.detail = detail
        self.headers = headers
    }

    package static let unknownEndpoint = RegistryError(
        .notFound, .unsupported,
        "unknown endpoint; this node serves /v2/<name>/manifests/<reference>, /v2/<name>/blobs/<digest>, "
            + "/v2/<name>/tags/list, /v2/<name>/referrers/<digest> and /v2/_catalog")

    package var response: Response {
        var headers = headers
        headers["Content-Type"] = "application/json"
        // HTTP caches may store a 404 that has no `Cache-Control` header.
        headers["Cache-Control"] = "no-store"
        return Response(status: status, headers: headers, body: .array(body))
    }

    private struct Wire: Encodable {
        struct Entry: Encodable {
            let code: String
            let message: String
            let detail: [String: String]?
        }
        let errors: [Entry]
    }

    private var body: [UInt8] {
        var detail = detail
        if code == .denied, detail[PolicyDenial.detailKey] == nil { detail[PolicyDenial.detailKey] = "false" }
        let entry = Wire.Entry(code: code.rawValue, message: message, detail: detail.isEmpty ? nil : detail)
        return RegistryJSON.encode(Wire(errors: [entry]))
    }
}

extension RegistryError {
    package init(_ error: RegistryDirectoryError) {
        switch error {
        case .name: self.init(.badRequest, .nameInvalid, "\(error)")
        // `Retry-After` marks the 404 as not authoritative, so a node that mirrors this one may fetch the
        // image elsewhere.
        case .unknown, .elsewhere, .notHosted:
            self.init(.notFound, .nameUnknown, "\(error)", headers: ["Retry-After": "60"], kind: .unavailable)
        case .noRegistry, .taken, .noDefault: self.init(.notFound, .nameUnknown, "\(error)")
        }
    }
}

extension RegistryError {
    package static let noUpload = RegistryError(
        .notFound, .blobUploadUnknown, "unknown upload: this node is a mirror and does not accept uploads")
    package static let readOnly = RegistryError(
        .methodNotAllowed, .unsupported,
        "this node is a read-only mirror; push to the registry itself",
        headers: ["Allow": "GET, HEAD"])
}
