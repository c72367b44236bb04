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
    /// Downloads a small file from the first upstream that has it.
    /// - Parameter mayWait: whether to wait for an upstream in backoff, because nothing else can be served.
    func download(_ resource: GoResource, limit: Int64, mayWait: Bool) async throws(UpstreamFailure)
        -> ModuleDownload
    {
        let asked = upstreams.asked(for: resource.module)
        let locations = asked.list.fallbacks
        let (answer, index) = try await pool.first(of: locations, mayWait: mayWait) {
            upstream, deadline throws(UpstreamFailure) in
            var request = UpstreamRequest(upstream.base.appending(resource.path), limit: limit)
            request.keptFrom = asked.keptFrom
            (request.timeout, request.restDeadline) = (responseTimeout, deadline)
            let answer = try await BufferedResponse(
                reading: try await pool.get(request, from: upstream), limit: limit)
            if let rejectionReason = ModuleFileValidator.rejectionReason(to: answer.bytes, as: resource) {
                throw .unusable(upstream: upstream.name, reason: "\(resource.path): \(rejectionReason)")
            }
            return answer
        }
        return ModuleDownload(response: answer, origin: .upstream(locations[index].member.name))
    }
}
