import AutoTLS
import Certificates
import ClientJoin
import FleetModel
import FleetProblems
import Glibc
import Gossip
import NIOCore
import NodeConfig
import NodeEnvironment
import NodeTrust
import Problems
import Support
import Upstream

/// Obtains the node's certificate at a site whose CA key is at the head office (docs/fleet/sites.md).
extension HeadOfficeClient {
    /// Returns the enrollment with the certificate that its profile calls for.
    /// - Parameters:
    ///   - parent: the head office node that sent the profile.
    ///   - extending: whether the CA may be replaced by one that permits more names.
    func certifying(_ enrollment: SiteEnrollment, at parent: String, extending: Bool) async throws
        -> SiteEnrollment
    {
        var next = enrollment
        guard let version = enrollment.profile.certificateVersion else {
            next.certificate = nil
            next.additionalCertificate = nil
            return next
        }
        guard extending || version != enrollment.certificate?.version else { return next }
        let reissued = enrollment.additionalCertificate?.authority
        let known = (extending ? reissued : nil) ?? enrollment.certificate?.authority
        let issued = try await certificate(
            for: enrollment, at: parent, authority: known, extending: extending)
        next.certificate = issued
        next.additionalCertificate = nil
        let names = HostName.remoteNames(in: enrollment.profile.registryHosts)
        if let main = Certificate.all(pem: issued.certificate).first, !names.allSatisfy(main.covers) {
            next.additionalCertificate = try await certificate(
                for: enrollment, at: parent, authority: reissued ?? issued.authority, extending: true)
        }
        return next
    }

    /// - Parameter authority: the CA that the node's clients trust, as PEM, or nil for the one on disk.
    private func certificate(
        for enrollment: SiteEnrollment, at parent: String, authority: String?, extending: Bool
    ) async throws -> SiteCertificate {
        let key = try TLSDirectory.siteServerKey(secret: enrollment.secret).publicKey.der
        let request = try await StateFile.onThread { [configuration] in
            SiteCertificate.Request(
                publicKey: Base64.encode(key), networks: configuration.ownNetworks,
                authority: authority ?? configuration.tlsDirectory.authority?.pem,
                extending: extending)
        }
        let post = UpstreamWriteRequest(
            .post, contentType: "application/json", body: .bytes(try JSONCoding.encode(request)))
        let issued: SiteCertificate = try await send(
            .change(post), to: try UpstreamURL(parsing: parent).appending(SiteProfile.path),
            .explicit(.bearer(token: enrollment.login)))
        guard let certificate = Certificate.all(pem: issued.certificate).first,
            try certificate.publicKey.der == key,
            (try? certificate.verify(roots: Certificate.all(pem: issued.authority), at: nil)) != nil
        else {
            throw CommandFailure(.badData, "\(parent) sent a certificate that is not valid for this node")
        }
        return issued
    }
}

extension NodeConfiguration {
    /// Makes the site's CA permit all of the site's names, and installs a certificate for them.
    package func extendSiteAuthority() async throws {
        guard let current = enrollment else { return }
        var next = self
        if current.certificate != nil {
            let client = try await StateFile.onThread { try HeadOfficeClient(self) }
            let extended = try await client.refreshing(current, extending: true)
            try await StateFile.onThread { _ = try extended.save(in: DataDirectory(node.dataDirectory)) }
            next.resolveMode(site: .enrolled(extended))
        }
        try await StateFile.onThread { [next] in try next.installSiteFiles(extendingAuthority: true) }
    }

    /// Non-nil if the node has left all networks that its certificate from the head office covers. Blocks.
    package var uncertifiedAddressProblem: Problem? {
        guard tls == nil, let enrollment, enrollment.certificate != nil,
            !node.listen.allSatisfy(\.isLoopback)
        else { return nil }
        func remote(_ addresses: [String]) -> [String] {
            NetworkInterfaces.outward(addresses).filter { !$0.contains(":") }
        }
        let certified = remote((tlsDirectory.certificate?.hosts ?? []).filter(\.isAddress).map(\.description))
        let own = remote(NetworkInterfaces.addresses)
        guard let address = own.first, !certified.isEmpty, !own.contains(where: certified.contains) else {
            return nil
        }
        return Problem(.addressUncertified, subject: address)
    }

    /// The addresses at which clients may reach this node, IPv4 first, with the prefix lengths of their interfaces.
    /// Blocks.
    fileprivate var ownNetworks: [String] {
        let listened = node.listen.filter { !$0.isLoopback }.map(\.host)
        // Until the node has joined, it listens on loopback by default.
        let isRestricted = !listened.isEmpty && !listened.contains { ["0.0.0.0", "::"].contains($0) }
        var found = https.names.filter(\.isAddress).map(\.description)
        found += node.listen.map(\.host).filter { $0.hasPrefix("127.") && $0 != "127.0.0.1" }
        for device in (try? System.enumerateDevices()) ?? [] where !NetworkInterfaces.isForGuests(device.name)
        {
            guard let address = device.address?.ipAddress, !NetworkInterfaces.outward([address]).isEmpty,
                !isRestricted || listened.contains(address)
            else { continue }
            if case .v4(let mask)? = device.netmask {
                found.append("\(address)/\(mask.address.sin_addr.s_addr.nonzeroBitCount)")
            } else {
                found.append(address)
            }
        }
        let ordered =
            found.filter { !$0.contains(":") } + found.filter { $0.contains(":") && $0.hasPrefix("f") }
        return Array(ordered.prefix(SiteCertificate.Request.networkLimit))
    }
}
