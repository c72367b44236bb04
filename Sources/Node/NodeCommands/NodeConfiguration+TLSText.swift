import Certificates
import NodeConfig
import Support
import Upstream

/// How clients reach and verify a node. It is the JSON of `edgenode tls show`.
package struct ClientAccess: Encodable {
    package let url: String
    package let names: [HostName]
    /// Nil with the operator's own certificate, which clients verify with their system's CAs.
    package let pin: String?
    let caFingerprint: String?
    package let clientCommand: String
}

extension NodeConfiguration {
    /// Nil if the node has no certificate.
    package var clientAccess: ClientAccess? {
        guard let certificate = servedCertificate, let origin = secureOrigin,
            let key = try? certificate.publicKey
        else { return nil }
        let pin = tls == nil ? key.pin : nil
        let options = pin.map { "-fsSk --pinnedpubkey \($0)" } ?? "-fsS"
        return ClientAccess(
            url: "\(origin)", names: certifiedHosts, pin: pin,
            caFingerprint: tls == nil ? tlsDirectory.authority.map { "\($0.fingerprint)" } : nil,
            clientCommand: "curl \(options) \(origin)/client-config | sudo sh")
    }

    /// The node's https URL for other machines, by a name that its certificate has.
    package var secureOrigin: UpstreamOrigin? {
        guard let certificate = servedCertificate else { return nil }
        var hosts = ownHosts.filter(certificate.covers) + certifiedHosts
        // A member's certificate may have only granted or shared names that its configuration does not mention.
        if !node.listen.allSatisfy(\.isLoopback) {
            hosts = hosts.filter { !HostName.loopback.contains($0) } + hosts
        }
        guard let host = hosts.first(where: { !headOfficeHosts.contains($0) }) else { return nil }
        let port = (try? UpstreamURL(parsing: reachableFront()))?.origin.port ?? 4890
        return UpstreamOrigin(scheme: .https, host: "\(host)", port: port)
    }

    /// Returns the lines that tell how to connect a client to an enrolled node.
    package func siteClientInstructions() throws -> [String] {
        guard let access = clientAccess, let origin = secureOrigin else {
            return packageClientInstructions + [
                "On each client without the package, run: curl -fsS https://HOST:PORT/client-config | sudo sh"
            ]
        }
        var lines =
            packageClientInstructions + [
                "On each client without the package, run:", "  " + access.clientCommand,
            ]
        if origin.isLoopback, !node.listen.allSatisfy(\.isLoopback) {
            lines.append(
                "The certificate has no private address of this machine. For other machines, see \"Other addresses\" in docs/fleet/sites.md."
            )
        }
        return lines
    }

    package func warnIfAuthorityDiffers(from previous: Certificate?) {
        guard tls == nil, let previous, previous.der != tlsDirectory.authority?.der else { return }
        Terminal.printError(
            "warning: this node's CA has changed; clients cannot connect until they run the command below")
    }

    /// Returns the text of `edgenode tls show`.
    package func describeTLS() throws -> [String] {
        guard let certificate = servedCertificate, let origin = secureOrigin, let access = clientAccess else {
            throw CommandFailure(
                .noInput,
                "this node has no TLS certificate; run edgenode tls init here or on a member of its cluster")
        }
        let shown = certifiedHosts
        let others = certificate.hosts.count - shown.count
        var lines = [
            "names        " + shown.listed + (others > 0 ? ", and \(others) more addresses of the site" : ""),
            "valid until  " + isoTime(certificate.expiry),
            "plain HTTP   " + (https.allowsHTTP ? "allowed; end it with tls.allow_http = false" : "refused"),
        ]
        guard tls == nil, let authority = tlsDirectory.authority else {
            return lines + packageClientInstructions
        }
        let missing = uncertified(ownHosts)
        if !missing.isEmpty { lines.append("not covered  \(missing.listed); \(missingNameRemedy)") }
        if node.listen.allSatisfy(\.isLoopback) {
            lines.append("note         only this machine can connect; set node.listen = [\"0.0.0.0:4890\"]")
        }
        if case .enrolled = mode.site { return lines + (try siteClientInstructions()) }
        return lines + packageClientInstructions + [
            "On each client without the package, install the CA and the settings. The pin verifies this node:",
            "  " + access.clientCommand,
            "Only on sites where you set upstream.parent by hand:",
            "  sudo edgenode tls trust \(origin) --fingerprint \(authority.fingerprint)",
        ]
    }
}
