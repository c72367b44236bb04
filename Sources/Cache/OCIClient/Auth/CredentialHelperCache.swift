import Support
import Synchronization

/// Caches the last result of a credential helper. Concurrent callers share one run.
final class CredentialHelperCache: Sendable {
    private struct Cached {
        var login: ResolvedCredential?
        var until: ContinuousClock.Instant
        let askedAt = ContinuousClock.now
    }

    /// A rejection does not invalidate a result this recent, because the credentials may only lack access to
    /// one repository.
    private static let freshFor = Duration.seconds(30)

    private let cached = Mutex<Cached?>(nil)
    private let inFlight = SingleFlight<String, Result<ResolvedCredential?, CredentialHelperError>>()

    func login(
        from helper: CredentialHelper, server: String, for span: Duration
    ) async throws(CredentialHelperError) -> ResolvedCredential? {
        if let cached = cached.withLock({ $0 }), .now < cached.until { return cached.login }
        let answer: Result<ResolvedCredential?, CredentialHelperError>
        do {
            (answer, _) = try await inFlight.run(server) {
                do throws(CredentialHelperError) {
                    let login = try await helper.credential(for: server).flatMap { ResolvedCredential($0) }
                    self.cached.withLock { $0 = Cached(login: login, until: .now + span) }
                    return .success(login)
                } catch {
                    return .failure(error)
                }
            }
        } catch {
            throw CredentialHelperError(helper.name, "canceled while waiting for its output")
        }
        return try answer.get()
    }

    /// Invalidates the cached result, so that the next caller runs the helper again.
    /// - Parameter isSure: whether the credentials are certainly invalid. If not, a recent result is kept.
    func refused(isSure: Bool) {
        cached.withLock { cached in
            if let said = cached, isSure || said.askedAt + Self.freshFor <= .now { cached = nil }
        }
    }
}
