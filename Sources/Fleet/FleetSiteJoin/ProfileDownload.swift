import Bandwidth
import Certificates
import ClientJoin
import FleetModel
import FleetPlan
import NodeConfig
import NodeEnvironment
import Support

/// Downloads the node's profile and saves it. `ProfilePlan` decides when.
package struct ProfileDownload: Sendable {
    private let link: LinkBytes
    private let removals: RemovalWatcher
    private let siteNodes: SiteNodes?

    /// - Parameters:
    ///   - link: receives the traffic of the downloads.
    ///   - removals: learns whether the head office has removed this node.
    ///   - siteNodes: the source of a client node's profile.
    package init(link: LinkBytes, removals: RemovalWatcher, siteNodes: SiteNodes? = nil) {
        self.siteNodes = siteNodes
        self.link = link
        self.removals = removals
    }

    /// - Parameter isOffered: whether the head office has offered another profile. Otherwise requests to it are
    ///   failing, and the profile is requested only if the cause is a reissued CA.
    package func run(for configuration: NodeConfiguration, isOffered: Bool) async throws -> ProfileResult {
        if let siteNodes {
            // `SiteNodeWatcher` searches for the site's nodes during an outage.
            guard isOffered, let current = try await siteNodes.currentEnrollment() else { return .unchanged }
            switch try await current.saveProfile(over: configuration) {
            case .discarded: return .saved(hash: nil)
            case .active: return .saved(hash: current.profile.hash)
            case .needsReload: return .needsReload
            }
        }
        do {
            return try await download(for: configuration, isOffered: isOffered)
        } catch let refusal as HeadOfficeClient.Refusal where refusal.isRemoval {
            removals.note(isRemoved: true)
            return .unchanged
        }
    }

    /// Does nothing unless the configuration has a distributed proxy.
    package func runWithoutProxy(for configuration: NodeConfiguration) async throws -> ProfileResult {
        let plain = try await StateFile.onThread { configuration.withoutDistributedProxy() }
        guard let plain else { return .unchanged }
        return try await download(for: plain, isOffered: true)
    }

    private func download(for configuration: NodeConfiguration, isOffered: Bool) async throws -> ProfileResult
    {
        guard var enrollment = configuration.enrollment else { return .unchanged }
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
        guard let refreshed = next else { return .unchanged }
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
        guard isSaved else { return .saved(hash: nil) }
        return needsReload ? .needsReload : .saved(hash: refreshed.profile.hash)
    }
}
