import Access
import HTTPFront
import NIOCore
import OCI
import Synchronization

/// Decides which callers may pull the active releases, under one version of the access rules. Other callers are not
/// clients, and nothing that they do is observed.
final class ReleaseAudience: Sendable {
    private static let cacheLimit = 4096

    let access: AccessRules
    /// By rollout. A release without content is left out.
    let releases: [String: RolloutResources]
    /// By address, so that a cache hit evaluates no rule.
    private let known = Mutex<[String: Set<String>]>([:])

    init(_ access: AccessRules, releases: [String: RolloutResources]) {
        self.access = access
        self.releases = releases.filter { !$0.value.isEmpty }
    }

    /// The content of all releases together.
    var resources: RolloutResources { releases.values.reduce([:]) { $0.merging($1) { $0 || $1 } } }

    /// Returns the rollouts that a caller may pull from this address without a login; nil if there are no releases.
    func rollouts(of address: String) -> Set<String>? {
        guard !releases.isEmpty else { return nil }
        if let found = known.withLock({ $0[address] }) { return found }
        let found = Set(releases.filter { mayPull($0.value, from: address) }.keys)
        known.withLock { known in
            if known.count >= Self.cacheLimit { known = [:] }
            known[address] = found
        }
        return found
    }

    /// Returns the further rollouts that a request may pull because of its login.
    /// - Parameter isServed: whether it has received a manifest, which also proves an account at the upstream registry.
    func rollouts(byLoginOf request: Request, from address: String, isServed: Bool) -> Set<String> {
        guard let open = rollouts(of: address) else { return [] }
        func isProven(_ resource: AccessResource, isPrivate: Bool) -> Bool {
            guard isServed, isPrivate, case .repository(let repository) = resource else { return false }
            let (registry, path) = (repository.registry.text, "\(repository.name.text)/manifests/")
            return request.target.hasPrefix("/v2/\(registry)/\(path)")
                || request.target.hasPrefix("/v2/\(path)") && request.query == "ns=\(registry)"
        }
        let found = releases.filter { rollout, resources in
            !open.contains(rollout)
                && (resources.contains { isProven($0.key, isPrivate: $0.value) }
                    || admits(request, to: resources))
        }
        return Set(found.keys)
    }

    func mayPull(_ resources: RolloutResources, from address: String) -> Bool {
        let request = Request(withoutLoginFrom: address, isSecure: true)
        return access.allowsAnonymous(request) && admits(request, to: resources)
    }

    /// A part of a release is enough, but not its public part if it has a private one.
    private func admits(_ request: Request, to resources: RolloutResources) -> Bool {
        let hasPrivate = resources.values.contains(true)
        return resources.contains { resource, isPrivate in
            guard isPrivate == hasPrivate,
                case .now(.success(let admission)) = access.admit(request, to: resource)
            else { return false }
            return admission.includesPrivate || !isPrivate
        }
    }
}

extension Request {
    /// A request with which the access rules are asked about an address.
    init(withoutLoginFrom address: String, isSecure: Bool) {
        self.init(
            method: .head, target: "/", remoteAddress: try? SocketAddress(ipAddress: address, port: 0),
            isLoopback: address == SiteAddresses.local, isSecure: isSecure)
    }
}
