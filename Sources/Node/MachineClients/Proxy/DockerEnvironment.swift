import ClientProxy
import Upstream

/// The proxy and trust settings that dockerd would have without edgenode, and the variables that replace them.
struct DockerEnvironment: Equatable {
    /// The directories in which Go looks for CAs unless `SSL_CERT_DIR` is set.
    private static let standardDirectories = "/etc/ssl/certs:/etc/pki/tls/certs"

    private(set) var httpsProxy = ""
    private(set) var httpProxy = ""
    private(set) var noProxy = ""
    let certificateFile: String?
    let certificateDirectories: String?

    /// - Parameter settings: `daemon.json`, whose proxies override the variables.
    init(variables: [String: String], settings: JSONText?) {
        func value(_ name: String, key: String) -> String {
            let candidates = [
                settings?.string(at: ["proxies", key]), variables[name], variables[name.lowercased()],
            ]
            return candidates.compactMap(\.self).first { !$0.isEmpty } ?? ""
        }
        httpsProxy = value("HTTPS_PROXY", key: "https-proxy")
        httpProxy = value("HTTP_PROXY", key: "http-proxy")
        noProxy = value("NO_PROXY", key: "no-proxy")
        certificateFile = variables["SSL_CERT_FILE"]
        certificateDirectories = variables["SSL_CERT_DIR"]
        // The proxy must not send connections to itself.
        if httpsProxy.contains(ProxySettings.dockerProxyURL.dropFirst("http://".count)) { httpsProxy = "" }
    }

    /// Whether edgenode's proxy can pass connections on to dockerd's own.
    var isSupported: Bool { !httpsProxy.contains("://") || httpsProxy.lowercased().hasPrefix("http://") }

    /// Returns dockerd's new `NO_PROXY`. It must match no tunneled registry, also none that the site adds later, because
    /// dockerd reads it only at its start. edgenode's proxy applies the earlier entries to HTTPS, so they are needed only for
    /// plain HTTP, which docker uses on port 80 and for its insecure registries.
    func newNoProxy(insecureRegistries: [String]) -> String {
        guard !httpProxy.isEmpty else { return "localhost" }
        let entries = noProxy.split { $0 == "," || $0.isWhitespace }.map(String.init)
        let forPlainHTTP = entries.map { entry in
            let isName = !entry.contains { ":/".contains($0) } && entry != "*"
            return isName ? entry + ":80" : entry
        }
        let exceptions = ProxyExceptions(entries)
        let insecure = insecureRegistries.filter { name in
            !name.contains("/") && UpstreamOrigin(authority: name).map(exceptions.contains) == true
        }
        return (["localhost"] + forPlainHTTP + insecure).joined(separator: ",")
    }

    /// Returns dockerd's new `SSL_CERT_DIR`.
    func newCertificateDirectories(adding directory: String) -> String {
        let earlier = certificateDirectories ?? ""
        return "\(earlier.isEmpty ? Self.standardDirectories : earlier):\(directory)"
    }
}
