import Support
import Upstream

/// The proxies from the standard variables HTTPS_PROXY, HTTP_PROXY and NO_PROXY, in upper or lower case
/// (https://pkg.go.dev/golang.org/x/net/http/httpproxy).
package struct SystemProxies {
    package private(set) var proxies: [OutboundProxy] = []
    /// Variables that are ignored because they are invalid.
    private(set) var unusable: [(name: String, reason: String)] = []

    /// - Parameter exceptions: Hosts that are reached directly, in addition to those in NO_PROXY.
    package init(_ environment: [String: String], exceptions: [String]) {
        let exceptions = ProxyExceptions(
            exceptions + [Self.value(of: "NO_PROXY", in: environment)?.text ?? ""])
        for (variable, scheme) in [("HTTPS_PROXY", UpstreamOrigin.Scheme.https), ("HTTP_PROXY", .http)] {
            guard let (name, text) = Self.value(of: variable, in: environment) else { continue }
            let (url, credential) = Self.split(text)
            do throws(OutboundProxyError) {
                proxies.append(
                    try OutboundProxy(
                        url: url, credential: credential, schemes: [scheme], exceptions: exceptions))
            } catch {
                unusable.append(
                    (name, "is ignored: \(error); fix it, or set upstream.proxy, which takes precedence"))
            }
        }
    }

    static func value(of variable: String, in environment: [String: String]) -> (name: String, text: String)?
    {
        for name in [variable, variable.lowercased()] {
            if let text = environment[name]?.trimmingSpaces(), !text.isEmpty { return (name, text) }
        }
        return nil
    }

    /// Separates `user:password@` from a URL.
    private static func split(_ text: String) -> (url: String, credential: UpstreamCredential?) {
        let start = text.firstRange(of: "://")?.upperBound ?? text.startIndex
        let end = text[start...].firstIndex(of: "/") ?? text.endIndex
        guard let at = text[start..<end].lastIndex(of: "@") else { return (text, nil) }
        let login = text[start..<at].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            .map { part in
                PercentEncoding.decode(part).flatMap { String(validating: $0, as: UTF8.self) } ?? String(part)
            }
        return (
            String(text[..<start] + text[text.index(after: at)...]),
            .basic(user: login[0], password: login.count > 1 ? login[1] : "")
        )
    }
}
