import ClientJoin
import NodeConfig
import StatusModel
import Upstream

/// Checks separately whether a parent serves modules, checksums and images to this node.
struct ParentChecks {
    /// A small request for one kind of content that should work at every site.
    private struct ConnectivityProbe {
        let what: String
        let path: String
        let query: String?
        /// Whether the response must identify its registry.
        var isOfRegistry = false
    }

    private static let registry = "docker.io"

    let configuration: NodeConfiguration
    let client: any UpstreamTransport

    /// The enrollment of a site provides the address and the CA of its head office.
    private var isParentHeadOffice: Bool {
        configuration.mode.parents.contains { if case .enrollment = $0 { true } else { false } }
    }

    private var remedy: String {
        let own = isParentHeadOffice ? "the site's link" : "upstream.parent on this node"
        return
            "cached content is still served; check \(own), and [access], [[policy]] and the upstreams on the parent"
    }

    private var trustRemedy: String {
        isParentHeadOffice
            ? "check this node's clock; if a proxy inspects TLS, exempt the head office, or add the proxy's CA to upstream.ca_files"
            : "run the `edgenode tls trust` command that `edgenode tls show` prints on the parent, or add its CA to upstream.ca_files; also check the clock"
    }

    private var connectivityProbes: [ConnectivityProbe] {
        var connectivityProbes: [ConnectivityProbe] = []
        if configuration.moduleUpstreams.upstreams.contains(where: \.isParent) {
            connectivityProbes.append(
                ConnectivityProbe(what: "modules", path: "golang.org/x/mod/@v/list", query: nil))
        }
        if let database = configuration.sumdbs.first(where: { !$0.hasOwnAddress }) {
            connectivityProbes.append(
                ConnectivityProbe(what: "checksums", path: "sumdb/\(database.name)/latest", query: nil))
        }
        if configuration.registryEndpoints.contains(where: \.isParent) || configuration.registry.takesOthers {
            connectivityProbes.append(
                ConnectivityProbe(
                    what: "images", path: "v2/", query: "ns=\(Self.registry)", isOfRegistry: true))
        }
        return connectivityProbes
    }

    func findings(_ parent: Upstream) async -> [Finding] {
        let start = ContinuousClock.now
        do throws(UpstreamFailure) { try await client.probe(parent) } catch {
            // Unlike an outage, this does not end by itself. The message includes the remedy.
            if HTTPSOnly.isCause(of: error) { return [.bad("parent", "\(error)")] }
            if let proxyRemedy = ProxyRefusal.remedy(for: "\(error)", reaching: parent.base.origin) {
                return [.warning("parent", "\(error)", proxyRemedy)]
            }
            let isUntrusted = "\(error)".contains(TLSFailure.untrusted)
            return [.warning("parent", "\(error)", isUntrusted ? trustRemedy : remedy)]
        }
        let span = Int(((ContinuousClock.now - start) / .milliseconds(1)).rounded())
        var open: [String] = []
        var findings: [Finding] = []
        for trial in connectivityProbes {
            if let rejectionReason = await rejectionReason(trial, at: parent) {
                findings.append(
                    .warning(
                        "parent", "cannot fetch \(trial.what) from \(parent.base): \(rejectionReason)",
                        rejectionReason.contains(UpstreamErrorResponse.outageNotice)
                            ? "the parent cannot reach its own upstream, which does not affect its hosted content; "
                                + remedy : remedy
                    ))
            } else {
                open.append(trial.what)
            }
        }
        let last = open.popLast()
        let what =
            last.map { " and serves " + (open.isEmpty ? $0 : "\(open.joined(separator: ", ")) and \($0)") }
            ?? ""
        return [.good("parent", "\(parent.base) is reachable (\(span) ms)\(what)")] + findings
    }

    /// Requests a blob that does not exist. Only a parent that permits the pull looks for it.
    private func anonymousPullRejection(at parent: Upstream) async -> String? {
        let location = parent.base.appending(
            "v2/library/alpine/blobs/sha256:" + String(repeating: "0", count: 64))
        let url = UpstreamURL(origin: location.origin, path: location.path, query: "ns=\(Self.registry)")
        do throws(UpstreamFailure) {
            try await client.get(UpstreamRequest(url, limit: 1 << 20)).body.cancel()
            return nil
        } catch {
            guard case .refused(let refusal) = error else { return "\(error)" }
            return refusal.isNotFound ? nil : refusal.words
        }
    }

    /// Returns the reason why the parent would not serve this kind of content, or nil if it would.
    private func rejectionReason(_ trial: ConnectivityProbe, at parent: Upstream) async -> String? {
        let location = parent.base.appending(trial.path)
        let url = UpstreamURL(origin: location.origin, path: location.path, query: trial.query)
        do throws(UpstreamFailure) {
            let answer = try await client.get(UpstreamRequest(url, limit: 64 << 20))
            answer.body.cancel()
            if trial.isOfRegistry, answer.metadata.namespace != Self.registry {
                return
                    "the parent's responses do not say which registry an image comes from; check that the parent is an edgenode"
            }
            guard answer.metadata.isPublic == nil else { return nil }
            return
                "the parent does not report which content is public, so this node would treat all of it as private; upgrade the parent if it is an older release"
        } catch {
            guard case .refused(let refusal) = error else { return "\(error)" }
            // A parent that has logins challenges every anonymous client at /v2/, even if it serves them.
            if trial.isOfRegistry, refusal.status == 401, !refusal.authenticated {
                return await anonymousPullRejection(at: parent)
            }
            // Some sites' proxies do not have this particular module.
            return refusal.isNotFound && trial.what == "modules" ? nil : refusal.words
        }
    }
}
