import Support
import Upstream

/// The key by which requests share a download: the same subject, requested with the same upstream identity.
package struct DownloadKey: Hashable, Sendable {
    package enum Subject: Hashable, Sendable {
        case name(ReferenceName)
        /// The content, under any name. Used only for public content.
        case content(Digest)
        /// The target of a name according to peers' statements, while its upstream is unreachable.
        case statement(ReferenceName)
    }

    let subject: Subject
    /// The identity used for upstream requests, if it matters. A credential is kept only here, and only for
    /// the duration of the download.
    let identity: UpstreamIdentity?

    package init(_ subject: Subject, as identity: UpstreamIdentity? = nil) {
        self.subject = subject
        self.identity = identity
    }
}
