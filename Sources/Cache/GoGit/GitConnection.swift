import Certificates
import FeatureSettings
import Glibc
import Support
import Upstream

import class FoundationEssentials.FileManager

/// The node's CAs and proxies, as environment variables of git.
package struct GitConnection: Sendable {
    package var caFiles: [String] = []
    package var proxies: [OutboundProxy] = []
    /// The directory with the certificates of `caFiles`.
    private var authorities: String?

    package init(caFiles: [String] = [], proxies: [OutboundProxy] = []) {
        (self.caFiles, self.proxies) = (caFiles, proxies)
    }

    /// Writes the CAs below `folder`. A directory adds to git's own CAs, whereas a file would replace them. Blocks.
    mutating func prepare(in folder: String) {
        let certificates = caFiles.flatMap { Certificate.all(pem: (try? TextFile($0).text) ?? "") }
        let path = folder + "/authorities"
        try? FileManager.default.removeItem(atPath: path)
        guard !certificates.isEmpty, mkdir(path, 0o700) == 0 else { return }
        for (hash, group) in Dictionary(grouping: certificates, by: \.subjectHash) {
            for (index, certificate) in group.enumerated() {
                try? AtomicFile.write(Array(certificate.pem.utf8), to: "\(path)/\(hash).\(index)")
            }
        }
        authorities = path
    }

    func variables(for remote: GitRemote) -> [String: String] {
        guard remote.scheme == .https, let origin = try? UpstreamURL(parsing: remote.server).origin else {
            return [:]
        }
        var variables: [String: String] = [:]
        variables["GIT_SSL_CAPATH"] = authorities
        guard !proxies.isEmpty else { return variables }
        let proxy = proxies.first { $0.serves(origin) }
        (variables["no_proxy"], variables["NO_PROXY"]) = proxy == nil ? ("*", "*") : ("", "")
        guard let proxy else { return variables }
        var login = ""
        if case .basic(let user, let password)? = proxy.credential {
            login =
                [user, password].map {
                    $0.utf8.map { "%" + ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
                }.joined(separator: ":") + "@"
        }
        let host = proxy.origin.host.contains(":") ? "[\(proxy.origin.host)]" : proxy.origin.host
        let url = "\(proxy.origin.scheme == .https ? "https" : "http")://\(login)\(host):\(proxy.origin.port)"
        (variables["https_proxy"], variables["HTTPS_PROXY"]) = (url, url)
        return variables
    }
}
