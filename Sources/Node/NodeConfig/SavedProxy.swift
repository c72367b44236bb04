import Support
import Upstream

/// The proxy of the shell that ran `edgenode join`, or of the machine's clients. It stands in for HTTPS_PROXY, which a service
/// does not inherit from the operator's shell, so every other source of a proxy takes precedence.
package struct SavedProxy: Codable, Sendable, Equatable {
    /// As in HTTPS_PROXY, so it may contain a password.
    private let url: String
    /// As in NO_PROXY.
    private var exceptions: String?
    /// As in HTTP_PROXY. Only the machine's route has it.
    private var plainURL: String?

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

    /// Takes HTTP_PROXY from the environment too.
    package init?(ofClient environment: [String: String]) {
        self.init(url: nil, environment: environment)
        plainURL = SystemProxies.value(of: "HTTP_PROXY", in: environment)?.text
    }

    /// Adds the HTTP_PROXY of another client with the same proxy. Its exceptions do not apply to this client's servers.
    package mutating func merge(_ other: SavedProxy) {
        plainURL = plainURL ?? other.plainURL
    }

    /// The variables that the proxy stands for, without credentials.
    package var variables: [(name: String, value: String)] {
        let origins = proxies().map {
            ($0.schemes.contains(.https) ? "https_proxy" : "http_proxy", "\($0.origin)")
        }
        return origins + (exceptions.map { [("no_proxy", $0)] } ?? [])
    }

    /// - Parameter others: further hosts that are reached directly.
    package func proxies(exceptions others: [String] = []) -> [OutboundProxy] {
        let environment = ["HTTPS_PROXY": url, "HTTP_PROXY": plainURL ?? "", "NO_PROXY": exceptions ?? ""]
        return SystemProxies(environment, exceptions: others).proxies
    }

    package var hasLogin: Bool { proxies().contains { $0.credential != nil } }

    /// The URL without credentials.
    package var origin: String { proxy().map { "\($0.origin)" } ?? "" }

    /// - Parameter others: further hosts that are reached directly.
    package func proxy(exceptions others: [String] = []) -> OutboundProxy? {
        proxies(exceptions: others).first { $0.schemes.contains(.https) }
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
        guard proxy == nil, !ownProxies.contains(where: { $0.schemes.contains(.https) }),
            let added = saved.proxy(exceptions: noProxy)
        else { return }
        ownProxies.append(added)
    }
}
