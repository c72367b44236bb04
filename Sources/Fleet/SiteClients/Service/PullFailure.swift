import GoModule
import HTTPFront
import NIOCore
import OCI
import Prefetch
import RegistryCore
import Support

/// A response that makes a client's pull fail.
struct PullFailure {
    let name: String
    let reason: String
    /// The manifest that was requested by its digest.
    private(set) var digest: Digest?

    /// Returns nil for the requests that clients expect to fail: for signatures, referrers and lists, for the parent
    /// paths of a Go package, and the probes before a push.
    init?(_ request: Request, status: Int, reason: String) {
        self.reason = reason
        guard request.target.utf8.starts(with: "/v2/".utf8) else {
            guard status == 403 || status >= 500, let module = Self.module(of: request) else { return nil }
            name = module
            return
        }
        guard let asked = try? RegistryRequest(target: request.target, query: request.query) else {
            return nil
        }
        let repository = (asked.namespace.map { "\($0)/" } ?? "") + asked.path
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
    private static func module(of request: Request) -> String? {
        switch try? GoRequest(parsing: request.target, databases: []) {
        case .mod(let path, let version)?, .zip(let path, let version)?: "\(path)@\(version)"
        default: nil
        }
    }
}

extension Response {
    /// The message of an error response.
    var failureReason: String {
        let message =
            switch body {
            case .array(let bytes): ContentFailure.message(in: bytes)
            case .bytes(let buffer): ContentFailure.message(in: Array(buffer.readableBytesView))
            case .none, .file, .stream: ""
            }
        return message.isEmpty ? "HTTP status \(status.code)" : message
    }
}
