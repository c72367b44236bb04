import ChunkStore
import GoModule
import GoProxyCore
import PullThrough
import Support
import Upstream

/// An upstream's response with a small file, which is well-formed but not verified yet.
struct ModuleDownload: Sendable {
    let response: BufferedResponse
    let origin: Origin
}

extension ModuleSources {
    enum Demand {
        case requested
        /// The client will request the file.
        case expected
        /// The client may never request the file, so the upstream must not fetch it from its origin.
        case guessed
    }

    /// Downloads a small file from the first upstream that has it.
    /// - Parameter mayWait: whether to wait for an upstream in backoff, because nothing else can be served.
    func download(
        _ resource: GoResource, limit: Int64, mayWait: Bool, isRevalidation: Bool = false,
        demand: Demand = .requested
    )
        async throws(UpstreamFailure)
        -> ModuleDownload
    {
        let asked = upstreams.asked(for: resource.module)
        let locations = asked.list.fallbacks
        let (answer, index) = try await pool.first(of: locations, mayWait: mayWait) {
            upstream, deadline throws(UpstreamFailure) in
            if demand != .requested, readAheadLimit.isSuspended(now: pool.clock.now) { throw .cancelled }
            var request = UpstreamRequest(upstream.base.appending(resource.path), limit: limit)
            request.keptFrom = asked.keptFrom
            request.failsFast = true
            request.isRevalidation = isRevalidation
            (request.timeout, request.restDeadline) = (responseTimeout, deadline)
            if demand == .guessed { request.ownHeaders["Disable-Module-Fetch"] = "true" }
            let answer: BufferedResponse
            do throws(UpstreamFailure) {
                answer = try await BufferedResponse(
                    reading: try await pool.get(request, from: upstream), limit: limit)
            } catch {
                guard case .refused(let refusal) = error, refusal.status == 429 else { throw error }
                readAheadLimit.suspend(now: pool.clock.now)
                // A client that waits for a file which is read ahead then sends its own request at once.
                throw demand == .requested ? error : .cancelled
            }
            if let rejectionReason = ModuleFileValidator.rejectionReason(to: answer.bytes, as: resource) {
                throw .unusable(upstream: upstream.name, reason: "\(resource.path): \(rejectionReason)")
            }
            return answer
        }
        return ModuleDownload(response: answer, origin: .upstream(locations[index].member.name))
    }
}
