import ChunkStore
import HTTPFront
import OCI
import PullThrough
import Support
import Upstream

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// The single mapping from fetch failures to client errors (docs/images.md). The statuses are chosen by how
/// long real clients retry before they fall back to another source (docs/clients.md).
enum RegistryFailures {
    /// The requested content.
    struct Wanted: Sendable {
        enum Kind: Sendable { case manifest, blob, list }

        let kind: Kind
        /// The name used in logs, such as `docker.io/library/nginx:1.27`.
        let name: String
        /// Whether this is a mirror request (`?ns=`), whose client can fall back to the registry.
        let isMirrored: Bool

        var unknown: RegistryError.Code {
            switch kind {
            case .manifest: .manifestUnknown
            case .blob: .blobUnknown
            case .list: .nameUnknown
            }
        }
    }

    /// Returns the error for a failed upstream request or download when no cached content can be served
    /// instead.
    /// - Parameter refusal: builds the error for content that requires other credentials.
    static func answer(
        _ failure: FetchFailure, _ wanted: Wanted, refusal: (UpstreamErrorResponse) -> RegistryError
    ) -> RegistryError {
        switch failure {
        case .upstream(.refused(let response)) where response.isNotFound:
            missing(
                wanted,
                response.isOfParent && !response.body.isEmpty
                    ? "\(response.upstreamName) responded: \(response.words)"
                    : "\(wanted.name) was not found on \(response.upstreamName)"
            )
        case .upstream(.refused(let response))
        where response.status == 403 && response.isOfParent && response.isOfRegistry:
            denial(ofParent: response)
        case .upstream(.refused(let response)) where response.status == 401 || response.status == 403:
            response.isOfRegistry
                ? refusal(response)
                : unserved(wanted, .badGateway, .unknown, "\(wanted.name) cannot be served: \(failure)")
        case .upstream(.refused(let response)) where response.status == 429:
            rateLimited(wanted, response)
        case .upstream(.unusable), .upstream(.tooLong), .mismatch, .bytesDiffer:
            unserved(wanted, .badGateway, .unknown, "\(wanted.name) cannot be served: \(failure)")
        case .upstream, .unvouched, .cancelled, .notCached: unavailable(wanted, "\(failure)")
        // A nearby peer has the content, so any client should retry.
        case .holdersBusy:
            RegistryError(
                .serviceUnavailable, .unavailable, "\(wanted.name) is not cached, and \(failure)",
                detail: ["name": wanted.name], headers: ["Retry-After": "5"])
        // Cached content is never reported as missing, even to mirror clients.
        case .tooManyFiles:
            RegistryError(
                .serviceUnavailable, .unavailable, "\(wanted.name) cannot be served now: \(failure)",
                headers: ["Retry-After": "5"])
        case .store:
            RegistryError(.internalServerError, .unknown, "\(wanted.name) cannot be served: \(failure)")
        }
    }

    /// Returns the error for a `CurrentLookup` about which the registry has given no verdict. Its sender must be able to
    /// tell a refusal from an outage, and the content may well be cached.
    static func unconfirmed(_ failure: FetchFailure, _ wanted: Wanted) -> RegistryError {
        if let refusal = failure.explainedRefusal { return .denied(refusal) }
        return unserved(wanted, .serviceUnavailable, .unavailable, "\(failure)")
    }

    private static func denial(ofParent response: UpstreamErrorResponse) -> RegistryError {
        let reason = "\(response.upstreamName) responded: \(response.words)"
        return PolicyDenial.isStated(in: response.body) ? .deniedByPolicy(reason) : .denied(reason)
    }

    private static func missing(_ wanted: Wanted, _ reason: String) -> RegistryError {
        RegistryError(.notFound, wanted.unknown, reason, detail: ["name": wanted.name])
    }

    private static func unavailable(_ wanted: Wanted, _ reason: String) -> RegistryError {
        unserved(
            wanted, .serviceUnavailable, .unavailable, "\(wanted.name) is not cached, and \(reason)")
    }

    /// Never responds 429: containerd would send each request six times, and podman, buildah and skopeo five
    /// times in 30 s.
    private static func rateLimited(_ wanted: Wanted, _ response: UpstreamErrorResponse) -> RegistryError {
        let span = response.retryPause(now: HTTPDate(seconds: StoreClock.system.milliseconds() / 1000))
        let seconds = span.map { max(1, $0.components.seconds) }
        let wait = seconds.map { "; try again in \($0) s" } ?? ""
        let message =
            "\(wanted.name) is not cached, and the rate limit of \(response.upstreamName) is exhausted\(wait)"
        var error = unserved(
            wanted, .serviceUnavailable, .tooManyRequests, message,
            headers: ["Retry-After": "\(seconds ?? 1)"])
        error.detail["pause"] = seconds.map { "\($0)" }
        return error
    }

    /// Returns the error for temporarily unavailable content. Mirror clients get 404 because they can fall
    /// back. So do blob requests: on any other status docker tries five times, for 4 s, before it falls back.
    /// `Retry-After` tells a node that mirrors this one that the 404 is not authoritative; see `isTemporaryNotFound`.
    private static func unserved(
        _ wanted: Wanted, _ status: Status, _ code: RegistryError.Code, _ message: String,
        headers: Headers = ["Retry-After": "5"]
    ) -> RegistryError {
        let fallsBack = wanted.isMirrored || wanted.kind == .blob
        return RegistryError(
            fallsBack ? .notFound : status, fallsBack ? wanted.unknown : code, message,
            detail: ["name": wanted.name], headers: headers, kind: .unavailable)
    }
}

extension FetchFailure {
    /// Whether the upstream gave an authoritative response about the content, as opposed to being
    /// unreachable, busy or broken. If so, the cached copy must no longer be served.
    package var isVerdict: Bool { isNotFound || needsAuthentication }

    /// Whether the registry responded that the content does not exist.
    package var isNotFound: Bool { registryResponse?.isNotFound ?? false }

    /// Whether the registry denied access to the content.
    package var needsAuthentication: Bool {
        registryResponse.map { $0.status == 401 || $0.status == 403 } ?? false
    }

    private var registryResponse: UpstreamErrorResponse? {
        guard case .upstream(.refused(let response)) = self, response.isOfRegistry else { return nil }
        return response
    }
}
