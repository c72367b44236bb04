import ChunkStore
import GoModule
import GoProxyCore
import HTTPFront
import Support
import Synchronization

/// A file of the module proxy protocol, with the cached headers of its last fresh response.
final class GoTarget: Sendable {
    private struct Answer {
        let digest: Digest
        let verified: Verification
        let access: Visibility
        let isShared: Bool
        let headers: Headers
    }

    let resource: GoResource
    private let last = Mutex<Answer?>(nil)

    init(_ resource: GoResource) { self.resource = resource }

    /// Returns the headers of a fresh response.
    /// - Parameter isShared: whether every client would get this response.
    func headers(
        _ digest: Digest, _ verified: Verification, _ access: Visibility, isShared: Bool
    ) -> Headers {
        if let last = last.withLock({ $0 }), last.digest == digest, last.verified == verified,
            last.access == access, last.isShared == isShared
        {
            return last.headers
        }
        var headers = GoResponses.headers(resource, digest: digest, verified: verified)
        headers.tell(access)
        if !isShared { headers.markPrivate() }
        last.withLock {
            $0 = Answer(
                digest: digest, verified: verified, access: access, isShared: isShared, headers: headers)
        }
        return headers
    }
}
