import Access
import FleetModel
import GoModule
import HTTPFront
import OCI
import Prefetch
import SiteClients

extension Rollout.Content {
    package func resources(_ prefetcher: Prefetcher) throws -> RolloutResources {
        var resources = RolloutResources()
        for image in images {
            guard let reference = image.reference else { continue }
            let resource = AccessResource.repository(
                (try? prefetcher.storedRepository(of: reference)) ?? reference.repository)
            resources[resource] = resources[resource] == true || image.isPrivate
        }
        for (entry, file) in zip(files, try moduleFiles()) {
            let resource = AccessResource.module(file.file.module.path)
            resources[resource] = resources[resource] == true || entry.isPrivate
        }
        return resources
    }

    /// Returns a repository or module that the caller may not pull, or nil if it may pull all.
    package func denied(to request: Request, by access: AccessRules, _ prefetcher: Prefetcher) async throws
        -> AccessResource?
    {
        for (resource, isPrivate) in try resources(prefetcher) {
            let admission = try? await access.admit(request, to: resource).verdict().get()
            guard let admission, !isPrivate || admission.includesSomePrivate else { return resource }
        }
        return nil
    }

    /// Throws if this node's clients cannot pull some of the content.
    func checkClients(of rollout: String, _ environment: FleetEnvironment) async throws {
        // The clients of a parent are other nodes, which need no rule.
        guard !environment.isClusterParent, environment.inventory.sites.isEmpty else { return }
        try checkAccessRules(environment)
        let check = ReleaseCheck(
            environment.node.clients, prefetcher: environment.prefetcher,
            time: environment.clock.undisputedTime)
        try await check.run(on: self, of: rollout)
    }

    /// Throws if this node would serve some of the content to no client, even with a login.
    private func checkAccessRules(_ environment: FleetEnvironment) throws {
        var content = self
        for (index, image) in images.enumerated() {
            // Clients can use their own accounts at a registry that this node reaches directly.
            guard let reference = image.reference,
                let upstream = try? environment.prefetcher.directory.canonical(reference).upstream,
                upstream.passesCredentials, !upstream.wantsCertificate
            else { continue }
            content.images[index].isPrivate = false
        }
        let patterns = try content.resources(environment.prefetcher).compactMap {
            resource, isPrivate -> String? in
            guard !environment.access.servesAnyClient(resource, isPrivate: isPrivate) else { return nil }
            return resource.pattern
        }
        guard let first = patterns.min() else { return }
        let place =
            environment.siteKeys == nil
            ? "on that node, and reload it"
            : "with edgenode site config \(environment.site.name) at the head office, unless the node's own file has them"
        throw ContentFailure(
            .invalid,
            "installed, but no client of \(environment.name) may pull \(first)"
                + (patterns.count > 1 ? " and \(patterns.count - 1) more" : "")
                + "; put an [[access.rule]] with content = \"\(first)\", grant = \"private\" and "
                + "who = \"anyone\" (or the clients' logins) before the other rules, \(place)")
    }
}
