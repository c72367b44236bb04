import FleetModel
import FleetProblems
import GoModule
import HTTPFront
import NIOCore
import OCI
import Prefetch
import Problems
import PullThrough
import RegistryCore
import Support
import Upstream

/// A request whose failure makes a client's pull fail.
struct PullFailure {
    let name: String
    /// The manifest that was requested by its digest.
    private(set) var digest: Digest?
    private var module: ModulePath?

    /// Returns nil for the requests that clients expect to fail: for signatures, referrers and lists, for the parent
    /// paths of a Go package, and the probes before a push.
    init?(_ request: Request, status: Int) {
        guard request.target.utf8.starts(with: "/v2/".utf8) else {
            guard status == 403 || status >= 500, let wanted = Self.module(of: request) else { return nil }
            name = "\(wanted.path)@\(wanted.version)"
            module = wanted.path
            return
        }
        guard let asked = try? RegistryRequest(target: request.target, query: request.query) else {
            return nil
        }
        // The path can be any text, which must not read like advice at the head office.
        let path = ((asked.namespace.map { "\($0)/" } ?? "") + asked.path).utf8
        let repository = String(
            decoding: path.map { FailedPull.isNameByte($0) ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
        switch asked.endpoint {
        case .manifest(.tag(let tag)) where !tag.isOfDigest: name = "\(repository):\(tag)"
        case .manifest(.digest(let wanted)):
            name = "\(repository)@\(wanted.description.prefix(19))"
            digest = wanted
        case .blob where request.method == .get && status != 401 && status != 416:
            name = "a layer of \(repository)"
        default: return nil
        }
    }

    /// Returns the module version if the request is for a file that a build needs.
    private static func module(of request: Request) -> (path: ModulePath, version: String)? {
        switch try? GoRequest(parsing: request.target, databases: []) {
        case .mod(let path, let version)?, .zip(let path, let version)?: (path, "\(version)")
        default: nil
        }
    }

    /// Returns the cause, with `name` as its subject.
    /// - Parameter response: nil if the client has not waited for it.
    func cause(in response: Response?) -> Problem {
        guard let response else { return Problem(.pullTimedOut, subject: name) }
        let reason = response.failureReason
        let code = RegistryErrorBody.decode(response.errorBody)?.errors.first?.code.flatMap {
            RegistryError.Code(rawValue: $0)
        }
        if code == .nameUnknown { return Problem(.pullRegistryUnknown, subject: name, ["reason": reason]) }
        let isTemporary = response.headers["Retry-After"] != nil
        switch FailureKind(receivedStatus: response.status.code, isTemporary: isTemporary) {
        case .denied:
            guard let pattern = patternOutsideScope(in: response) else {
                return Problem(.pullDenied, subject: name, ["reason": reason])
            }
            return Problem(.pullOutsideScope, subject: name, ["pattern": pattern])
        case .unauthorized: return Problem(.pullUnauthorized, subject: name, ["reason": reason])
        case .notFound: return Problem(.pullNotFound, subject: name, ["reason": reason])
        case .invalid where code == .nameInvalid: return Problem(.pullNameInvalid, subject: name)
        case .unavailable where reason.contains(UpstreamErrorResponse.unknownRegistryNotice):
            // A parent that does not know the registry answers as in an outage.
            return Problem(.pullRegistryUnknown, subject: name, ["reason": reason])
        case .invalid, .unavailable, .noSpace, .cancelled:
            return Problem(.pullUnavailable, subject: name, ["reason": reason])
        }
    }

    /// Returns the content pattern of the repository or module, if it was refused because of the site's scope.
    private func patternOutsideScope(in response: Response) -> String? {
        guard let module else { return ScopeRefusal.repository(in: response.errorBody).map { "oci/\($0)" } }
        return ScopeRefusal.isStated(in: response.failureReason) ? "go/\(module.text)" : nil
    }
}

extension Response {
    /// The message of an error response.
    var failureReason: String {
        let message = ContentFailure.message(in: errorBody)
        return message.isEmpty ? "HTTP status \(status.code)" : message
    }

    fileprivate var errorBody: [UInt8] {
        switch body {
        case .array(let bytes): bytes
        case .bytes(let buffer): Array(buffer.readableBytesView)
        case .none, .file, .stream: []
        }
    }
}
