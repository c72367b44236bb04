import AutoTLS
import Certificates
import Glibc
import HTTPFront
import NodeConfig
import Support

/// The TLS settings that also depend on the data directory and on the machine. These properties block.
extension NodeConfiguration {
    package var tlsDirectory: TLSDirectory {
        TLSDirectory(dataDirectory: node.dataDirectory, isEnrolled: mode.isEnrolled)
    }

    /// The operator's certificate, or else that of the built-in CA.
    package var servedTLS: TLSSettings? {
        var settings = tls ?? (tlsDirectory.hasCertificate ? tlsDirectory.settings : nil)
        settings?.clientCAFile = https.clientCAFile
        if tls == nil, mode.isEnrolled { settings?.additionalCertificateFile = tlsDirectory.additionalFile }
        return settings
    }

    package var servedCertificate: Certificate? {
        servedTLS.flatMap { Certificate.all(pem: (try? TextFile($0.certificateFile).text) ?? "").first }
    }

    /// The names in the served certificate. One from the head office also has the other addresses of the node's
    /// network, which are left out.
    package var certifiedHosts: [HostName] {
        let hosts = servedCertificate?.hosts ?? []
        guard tls == nil, tlsDirectory.hasRoot else { return hosts }
        let own = Set(ownHosts)
        return hosts.filter { !$0.isAddress || own.contains($0) }
    }

    /// Returns the hosts for which the node serves no certificate from the built-in CA.
    package func uncertified(_ hosts: [HostName]) -> [HostName] {
        let (main, additional) = (servedCertificate, tlsDirectory.additionalCertificate)
        // Clients do not send an address as SNI.
        return hosts.filter { main?.covers($0) != true && ($0.isAddress || additional?.covers($0) != true) }
    }

    /// How to add a name to the node's certificate from the built-in CA.
    package var missingNameRemedy: String {
        if case .enrolled = mode.site {
            return
                "once the site has the name (edgenode site set --certificate-name, at the head office), run here: sudo edgenode tls init"
        }
        return tlsDirectory.isIssuer
            ? "see --permit and --shared of edgenode tls init"
            : "on the issuer, run: edgenode tls grant KEY NAME (`edgenode key` here prints KEY)"
    }

    package var refusesHTTP: Bool { !https.allowsHTTP && servedTLS != nil }

    /// The files of the certificate that the node presents, or will present once they exist.
    package var certificateFiles: [String] {
        tls.map { [$0.certificateFile, $0.keyFile] } ?? [tlsDirectory.settings.certificateFile]
    }

    /// The CAs that are trusted for the parents in addition to the system's.
    package var upstreamAuthorities: [String] { upstream.caFiles + tlsDirectory.authorityFiles }

    /// The DNS names of the head office's registries, for which an enrolled node answers too.
    package var headOfficeHosts: [HostName] {
        HostName.remoteNames(in: siteProfile?.registryHosts ?? [])
    }

    /// The names that the head office assigns to the certificates of this node's site.
    package var siteHosts: [HostName] {
        (siteProfile?.site.certificateNames ?? []).compactMap { HostName($0) } + headOfficeHosts
    }

    /// The names and addresses for the node's certificate, best first.
    package var ownHosts: [HostName] {
        // The site's names are unknown, and a renewal must not drop them.
        if case .corrupt = mode.site, tlsDirectory.isIssuer, let current = tlsDirectory.certificate {
            return current.hosts
        }
        var buffer = [CChar](repeating: 0, count: 256)
        gethostname(&buffer, buffer.count - 1)
        let machine = String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
        let listened = node.listen.map(\.host).filter { !["0.0.0.0", "::"].contains($0) }
        let addresses =
            listened.count < node.listen.count ? NetworkInterfaces.outward(NetworkInterfaces.addresses) : []
        // The CA permits `.internal` also for nodes that join after it was created.
        let name = node.name.isEmpty ? machine : node.name
        let others =
            addresses + listened + [
                name, name.prefix { $0 != "." } + ".internal", "localhost", "127.0.0.1", "::1",
            ]
        var seen: Set<HostName> = []
        var hosts = https.names + others.compactMap(HostName.init)
        if mode.isEnrolled {
            hosts =
                (addresses + listened).compactMap { HostName($0) } + https.names + siteHosts
                + HostName.loopback
        }
        return hosts.filter { seen.insert($0).inserted }
    }
}
