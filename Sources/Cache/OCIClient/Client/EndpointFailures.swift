import Routing
import Upstream

/// Decides after each failed endpoint of a registry whether the next is asked, and which failure is reported.
struct EndpointFailures {
    private let upstream: RegistryUpstream
    private var latest: UpstreamFailure?
    /// The failure of the first of the machine's mirrors that did not say whether it has the content.
    private var mirrorOutage: UpstreamFailure?

    init(of upstream: RegistryUpstream) { self.upstream = upstream }

    /// The failure to report once all endpoints have failed.
    var result: UpstreamFailure {
        mirrorOutage ?? latest
            ?? .unreachable(upstream: upstream.host.text, reason: "no endpoint is configured")
    }

    /// - Throws: if no further endpoint may be asked.
    mutating func add(_ failure: UpstreamFailure, at endpoint: RegistryConnection.Endpoint)
        throws(UpstreamFailure)
    {
        if failure == .cancelled { throw failure }
        // The unreachable mirror may have the name, so a later server's denial must not hide the cached content.
        if failure.isDenial { throw mirrorOutage ?? failure }
        latest = failure
        guard upstream.machineServers == .followed, upstream.mirrors.contains(endpoint.upstream.base) else {
            return
        }
        // The client may accept the mirror, and would then get another image than the next server's.
        if failure.isFailedVerification { throw failure }
        if case .unable = failure { return }
        mirrorOutage = mirrorOutage ?? failure
    }
}

extension UpstreamFailure {
    private static let verificationReasons = ["the TLS certificate ", "the server does not use TLS"]

    /// Whether the server is there, but has no certificate that the node accepts. A backoff repeats its cause.
    package var isFailedVerification: Bool {
        isNobodyThere && Self.verificationReasons.contains { description.contains($0) }
    }
}
