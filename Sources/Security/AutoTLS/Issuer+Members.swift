import Certificates
import Gossip
import Logging
import Support

/// Decides which names a member's certificate has.
extension Issuer {
    /// The lifetime of a member's certificate in seconds. It bounds the use of a withdrawn name.
    private static let lifetime = 730 * 86_400

    enum Decision {
        case certificate(Certificate)
        /// The member runs release 0.3.0 and may be serving these names, which a new certificate would lack.
        case needsGrant([HostName])
    }

    /// Records the request, and returns the member's certificate: a new one unless its current one is up to date.
    /// - Parameters:
    ///   - name: the name that the member chose.
    ///   - roles: the member's roles. The certificate of a head office node has no end date, because sites must reach
    ///     that node whatever their clocks say, and also after the issuer is lost.
    ///   - reserved: the issuer's own names, which are never offered for a grant.
    func decide(
        _ request: CertificateRequest, name: String?, roles: Roles, reserved: [HostName], logger: Logger
    ) throws
        -> Decision
    {
        var logger = logger
        logger[metadataKey: "node"] = "\(request.node)"
        logger[metadataKey: "name"] = name.map { .string($0) }
        let (node, common) = (request.node, HostName.loopback + shared)
        let subject = "edgenode node " + Base64URL.encode(node.bytes)
        let requested = Set(request.hosts).subtracting(common + reserved).sorted().filter(authority.permits)
        var current: Certificate?
        if case .held(let held) = request.current,
            (try? held.verify(roots: [authority.certificate], at: now)) != nil
        {
            current = held
        }
        let isLegacy = if case .unknown = request.current { true } else { false }
        var (inherited, wasPending) = ([HostName](), [HostName]())
        let member: NameGrants.Member = try directory.changeGrants { grants in
            wasPending = grants[node].pending
            if let current,
                current.commonName == subject
                    || current.commonName == CertificateAuthority.defaultSubject
                        && grants.claim(legacyKey: request.key.pin, for: node)
            {
                inherited = grants[node].inherit(current.hosts.filter { !common.contains($0) })
            }
            grants[node].name = name
            grants[node].requested = requested
            grants[node].needsRenewal = false
            if !isLegacy || grants[node].pending.isEmpty { grants[node].isMigrated = true }
            return grants[node]
        }
        if !inherited.isEmpty {
            logger.warning(
                "a member keeps the TLS names of its earlier certificate; review them with: edgenode tls grants",
                metadata: ["names": "\(inherited.listed)"])
        }
        if !Set(member.pending).isSubset(of: wasPending) {
            logger.warning(
                "a member requests TLS names that were not granted to it; review them with: edgenode tls grants",
                metadata: ["names": "\(member.pending.listed)"])
        }
        if isLegacy, !member.pending.isEmpty { return .needsGrant(member.pending) }
        let isHeadOffice = roles.contains(.rollout) && roles.contains(.private)
        // This node's clock may be behind.
        let end = isHeadOffice ? CertificateAuthority.never : max(now + Self.lifetime, current?.expiry ?? 0)
        let next = try issue(to: request.key, for: common + member.allowed, until: end, subject: subject)
        if let current, try !next.supersedes(current) { return .certificate(current) }
        logger.notice("issued a TLS certificate", metadata: next.logFields)
        return .certificate(next)
    }
}
