import OCI
import Support
import Upstream

/// Checks against the registry before a push is accepted.
extension PushQueue {
    /// Returns whether a push may rely on the registry for a blob. False if the registry lacks the blob or is
    /// unreachable.
    func registryMayHave(_ blob: Descriptor, in repository: Repository, as identity: UpstreamIdentity) async
        -> Bool
    {
        guard source.isAsked(repository.registry) else { return false }
        do throws(UpstreamFailure) {
            return try await source.headBlob(blob.digest, of: repository, as: identity)
                .isOf(blob.digest, size: blob.size)
        } catch {
            // The delivery reports rejected credentials more clearly.
            return error.needsAuthentication
        }
    }

    /// Returns whether the registry responds and denies anonymous access to a manifest. Waits 3 seconds at
    /// most.
    func registryWithholds(_ manifest: Digest, in repository: Repository) async -> Bool {
        guard source.isAsked(repository.registry) else { return false }
        let verdict = OneShot<Bool>()
        Task { [source] in
            do throws(UpstreamFailure) {
                _ = try await source.head(.digest(manifest), of: repository, accept: [], as: .anonymous)
                verdict.fulfil(false)
            } catch {
                verdict.fulfil(error.isDenial)
            }
        }
        return (try? await verdict.value(within: .seconds(3))) ?? false
    }
}
