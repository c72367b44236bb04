import DeltaTransfer
import OCI
import PullThrough
import Support
import Upstream

extension ImagePush {
    /// Pushes a layer as a delta if the registry is a node that has an earlier build of it. Otherwise it calls `whole`.
    func push(_ layer: Descriptor, of manifest: Manifest, whole: () async throws(Failure) -> Void)
        async throws(Failure)
    {
        let (repository, location) = (
            push.repository, source.blob(layer.digest, of: push.repository, as: identity).first
        )
        var outcome = await deltas?.prepare(layer, of: manifest, in: repository, at: location) {
            (try? await source.headBlob($0, of: repository, as: identity)) != nil
        }
        if case .success(let delta)? = outcome {
            do throws(Failure) { try await send(delta, as: layer.digest) } catch {
                guard case .refused(let refusal) = error else { throw error }
                coordinator.logger.warning(
                    "\(repository.registry) did not accept the delta for \(layer.digest): \(refusal.message)")
                outcome = .failure(.failed)
            }
        }
        if (try? outcome?.get()) == nil { try await whole() }
        if let outcome { deltas?.count(outcome, LayerName(repository, layer.digest)) }
    }

    private func send(_ delta: PreparedDelta, as digest: Digest) async throws(Failure) {
        if try await !has(delta.object.digest, size: delta.object.size) { try await upload(delta.object) }
        let (resource, query) = ("\(DeltaRoute.segment)/\(digest)", "upload=\(delta.object.digest)")
        do throws(UpstreamFailure) {
            var poll = LongPoll(clock: clock, spacing: .milliseconds(100))
            repeat {
                try await poll.waitForTurn()
            } while try await writer.send(resource, UpstreamWriteRequest(.post), query: query).status == 202
        } catch {
            throw writer.classify(error)
        }
    }
}
