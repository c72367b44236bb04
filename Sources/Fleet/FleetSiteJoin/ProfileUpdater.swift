import Bandwidth
import Certificates
import FleetModel
import Logging
import NodeConfig
import NodeEnvironment
import Support

/// Fetches and applies the node's profile when the head office offers another one.
package struct ProfileUpdater: Sendable {
    private let offered = Watched<[UInt8]?>(nil)
    /// Why the latest profile is not applied, or why its certificate does not serve the site's clients.
    package let problem = Watched<String?>(nil)

    package init() {}

    /// Takes the profile's hash from a reply of the head office.
    package func offer(_ hash: [UInt8]) { offered.update { $0 = hash } }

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
        await PeriodicTask.run(clock: clock) {
            let timeout = max(.seconds(2), configuration().fleet.interval * 4)
            do { try await offered.wait(within: timeout, clock: clock) { $0 != nil } } catch { return nil }
            let hash = offered.update { $0.take() }
            var failure: String?
            do {
                if hash == configuration().siteProfile?.hash {
                    backoff.reset()
                } else if try await Self.download(for: configuration(), isUnreachable: hash == nil, link) {
                    try await reload()
                    try await StateFile.onThread { try configuration().installSiteFiles() }
                    logger.notice("applied the site's new profile")
                }
                failure = try await StateFile.onThread { configuration().uncertifiedAddressProblem }
            } catch {
                failure = "failed to apply the site's new profile: \(error)"
            }
            if let failure, failure != problem.value, !Task.isCancelled { logger.warning("\(failure)") }
            problem.update { [failure] in $0 = failure }
            return hash == nil ? .zero : backoff.next()
        }
    }

    /// Returns whether it has saved a profile that differs from the active one.
    /// - Parameter isUnreachable: whether reports get no reply. The cause may be that the head office has reissued
    ///   its CA, so the profile is requested only in that case.
    private static func download(for configuration: NodeConfiguration, isUnreachable: Bool, _ link: LinkBytes)
        async throws
        -> Bool
    {
        guard var enrollment = configuration.enrollment else { return false }
        let client = try await StateFile.onThread { try HeadOfficeClient(configuration, link: link) }
        // `edgenode tls init` may have saved another certificate.
        let saved = try? await StateFile.onThread {
            try SiteEnrollment.read(in: configuration.node.dataDirectory)
        }
        if let saved, saved.login == enrollment.login { enrollment.certificate = saved.certificate }
        if isUnreachable {
            guard let reissued = try await client.reissuedAuthority(for: enrollment) else { return false }
            enrollment.authority = reissued.pem
        }
        enrollment = try await client.trusting(isUnreachable ? enrollment.authority : nil) {
            [enrollment] in
            try await $0.refreshing(enrollment)
        }
        guard enrollment != configuration.enrollment else { return false }
        return try await StateFile.onThread { [enrollment] in
            let data = DataDirectory(configuration.node.dataDirectory)
            // The node may have joined again in the meantime.
            return try enrollment.save(in: data, isRefresh: true)
        }
    }
}
