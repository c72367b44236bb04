import Bandwidth
import Certificates
import FleetModel
import HTTPFront
import Logging
import NodeConfig
import NodeEnvironment
import Support

/// Fetches and applies the node's profile when the head office offers another one.
package struct ProfileUpdater: Sendable {
    private let offered = Watched<[UInt8]?>(nil)
    /// The hash of the saved profile, if that needed no reload because at most its receipt had changed.
    private let savedHash = Watched<[UInt8]?>(nil)
    private let hasVerificationFailed = Watched(false)
    private let isUnreachable = Watched(false)
    private let rejections = Watched<CertificateRejections?>(nil)
    /// Why the latest profile is not applied, or why its certificate does not serve the site's clients.
    package let problem = Watched<String?>(nil)
    package let removals = RemovalWatcher()

    package init() {}

    /// Notes that the head office's certificate was not trusted, perhaps because its CA was reissued.
    package func noteVerificationFailure() { hasVerificationFailed.update { $0 = true } }

    /// Reports the clients that reject the certificate for a new name of the head office.
    package func follow(_ source: CertificateRejections) { rejections.update { $0 = source } }

    private var rejectionProblem: String? {
        guard let rejection = rejections.value?.last, ContinuousClock.now - rejection.time < .seconds(900)
        else { return nil }
        return
            "the client \(rejection.client) rejected the certificate for \(rejection.name), which needs the site's "
            + "reissued CA; run the client setup command there again (on the node, sudo edgenode tls show prints it)"
    }

    /// Takes the profile's hash from a reply of the head office.
    package func offer(_ hash: [UInt8]) {
        isUnreachable.update { $0 = false }
        offered.update { $0 = hash }
    }

    /// Notes that a report did not reach the head office, perhaps because a distributed proxy has failed.
    package func noteOutage() { isUnreachable.update { $0 = true } }

    /// Whether the profile with this hash is saved, and differs from the active one at most in its receipt.
    package func hasSaved(_ hash: [UInt8]) -> Bool { savedHash.value == hash }

    /// Requests the profile, because that returns the node's receipt to a head office that has lost its record.
    package func noteRefusal() { offered.update { $0 = $0 ?? [] } }

    /// Runs until the task is cancelled.
    /// - Parameters:
    ///   - link: receives the traffic of the downloads.
    ///   - configuration: returns the active configuration.
    ///   - reload: reloads it, and with it the saved profile.
    package func run(
        logger: Logger, link: LinkBytes, clock: any MonotonicClock = ContinuousClock(),
        configuration: @escaping @Sendable () -> NodeConfiguration,
        reload: @Sendable () async throws -> Void
    ) async {
        guard case .enrolled = configuration().mode.site else { return }
        // The hashes can differ for good, for example if the head office runs a later release.
        var backoff = Backoff(initial: .milliseconds(250), maximum: .seconds(300))
        var bypass = ProxyBypass()
        // Release 0.5.0 has saved the profile without the removed nodes, which the hash does not cover.
        var isIncomplete = configuration().siteProfile?.removedNodes == nil
        await PeriodicTask.run(clock: clock) {
            let timeout = max(.seconds(2), configuration().fleet.interval * 4)
            do { try await offered.wait(within: timeout, clock: clock) { $0 != nil } } catch { return nil }
            let hash = offered.update { $0.take() }
            if hash != nil { bypass = ProxyBypass() }
            var failure: String?
            let profile = configuration().siteProfile
            // A removal does not change the hash, so only a download shows that it was undone.
            let isRemoved = removals.isNotified || configuration().enrollment?.isRemoved == true
            let isCurrent =
                !isRemoved && !isIncomplete
                && (hash == savedHash.value ?? profile?.hash || hash == profile?.baseHash)
            let isUnverified = hasVerificationFailed.update { exchange(&$0, with: false) }
            do {
                var isSaved = false
                if hash == nil, isUnreachable.value, bypass.isDue(every: timeout, at: .now) {
                    isSaved = await downloadWithoutProxy(for: configuration(), link)
                }
                if isCurrent, !isUnverified {
                    backoff.reset()
                } else if !isSaved {
                    isSaved = try await download(
                        for: configuration(), isOffered: hash != nil && !isCurrent, link)
                    if hash != nil { isIncomplete = false }
                }
                if isSaved {
                    try await reload()
                    try await StateFile.onThread { try configuration().installSiteFiles() }
                    logger.notice("applied the site's new profile")
                }
                failure = try await StateFile.onThread { configuration().uncertifiedAddressProblem }
                if failure == nil { failure = rejectionProblem }
            } catch let refusal as HeadOfficeClient.Refusal where refusal.isRemoval {
                removals.note(isRemoved: true)
            } catch {
                failure = "failed to apply the site's new profile: \(error)"
            }
            if let failure, failure != problem.value, !Task.isCancelled { logger.warning("\(failure)") }
            problem.update { [failure] in $0 = failure }
            return hash == nil ? .zero : backoff.next()
        }
    }

    /// Requests the profile without the distributed proxy, because a correction cannot arrive through one that has failed.
    private func downloadWithoutProxy(for configuration: NodeConfiguration, _ link: LinkBytes) async
        -> Bool
    {
        guard let plain = try? await StateFile.onThread({ configuration.withoutDistributedProxy() }) else {
            return false
        }
        return (try? await download(for: plain, isOffered: true, link)) == true
    }

    /// Returns whether it has saved a profile that differs from the active one in more than the receipt.
    /// - Parameter isOffered: whether the head office has offered another profile. Otherwise requests to it are
    ///   failing, and the profile is requested only if the cause is a reissued CA.
    private func download(
        for configuration: NodeConfiguration, isOffered: Bool, _ link: LinkBytes
    ) async throws -> Bool {
        guard var enrollment = configuration.enrollment else { return false }
        let client = try await StateFile.onThread { try HeadOfficeClient(configuration, link: link) }
        // `edgenode tls init` may have saved another certificate.
        let saved = try? await StateFile.onThread {
            try SiteEnrollment.read(in: configuration.node.dataDirectory)
        }
        if let saved, saved.login == enrollment.login {
            enrollment.certificate = saved.certificate
            enrollment.additionalCertificate = saved.additionalCertificate
            enrollment.profile.additions?.receipt = saved.profile.additions?.receipt
        }
        var failure: (any Error)?
        var next: SiteEnrollment?
        if isOffered {
            do { next = try await client.refreshing(enrollment) } catch { failure = error }
        }
        // Reports can continue over their open connection while every new one fails verification.
        // A further head office node may need the reissued CA, which should not wait until the first one is down.
        if next?.profile.parents != enrollment.profile.parents, !(failure is HeadOfficeClient.Refusal),
            let reissued = try await client.reissuedAuthority(for: enrollment)
        {
            enrollment.authority = reissued.pem
            next = try await client.trusting(reissued.pem) { [enrollment] in
                try await $0.refreshing(enrollment)
            }
        }
        if next == nil, let failure { throw failure }
        guard let refreshed = next else { return false }
        removals.note(isRemoved: false)
        // Other sites' removals change the receipt too, and change nothing at this node.
        var active = configuration.enrollment
        active?.profile.additions?.receipt = refreshed.profile.additions?.receipt
        let needsReload = refreshed != active
        let isSaved = try await StateFile.onThread {
            if !needsReload, refreshed == saved { return true }
            let data = DataDirectory(configuration.node.dataDirectory)
            // The node may have joined again in the meantime.
            return try refreshed.save(in: data, isRefresh: true)
        }
        savedHash.update { $0 = isSaved && !needsReload ? refreshed.profile.hash : nil }
        return isSaved && needsReload
    }
}
