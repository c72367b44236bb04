import Support
import Upstream

/// The proxy through which `edgenode join` has reached the head office. It stands in for HTTPS_PROXY, which a service
/// does not inherit from the operator's shell, so every other source of a proxy takes precedence.
package struct SavedProxy: Codable, Sendable, Equatable {
    /// As in HTTPS_PROXY, so it may contain a password.
    private let url: String
    /// As in NO_PROXY.
    private let exceptions: String?

    /// Takes the exceptions from the environment, and also the proxy if `url` is nil.
    /// - Returns: nil without a valid proxy.
    package init?(url: String?, environment: [String: String]) {
        guard let url = url ?? SystemProxies.value(of: "HTTPS_PROXY", in: environment)?.text else {
            return nil
        }
        self.url = url
        exceptions = SystemProxies.value(of: "NO_PROXY", in: environment)?.text
        if proxy() == nil { return nil }
    }

    /// The URL without credentials.
    package var origin: String { proxy().map { "\($0.origin)" } ?? "" }

    /// - Parameter others: further hosts that are reached directly.
    package func proxy(exceptions others: [String] = []) -> OutboundProxy? {
        SystemProxies(["HTTPS_PROXY": url, "NO_PROXY": exceptions ?? ""], exceptions: others).proxies.first
    }

    /// The comments for `edgenode config show`.
    package func lines(under settings: UpstreamSettings) -> [String] {
        let isUsed = settings.systemProxies.contains { $0 == proxy(exceptions: settings.noProxy) }
        let note =
            isUsed ? "" : ", overridden by " + (settings.proxy == nil ? "HTTPS_PROXY" : "upstream.proxy")
        let lines = ["", "# Saved by edgenode join:", "# https_proxy=\(origin)\(note)"]
        return lines + (exceptions.map { ["# no_proxy=\(TerminalText.line($0))"] } ?? [])
    }
}

extension UpstreamSettings {
    /// Uses the saved proxy, unless `proxy` or the environment names one for HTTPS.
    package mutating func addDefault(_ saved: SavedProxy) {
        guard proxy == nil, !systemProxies.contains(where: { $0.schemes.contains(.https) }),
            let added = saved.proxy(exceptions: noProxy)
        else { return }
        systemProxies.append(added)
    }
}
