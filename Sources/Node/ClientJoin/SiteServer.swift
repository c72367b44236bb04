import HTTPFront
import NIOCore
import NodeTrust
import Upstream

/// A server that a client node has identified as a node of its site (Sources/Node/client-nodes.md, "Trust"). Only a
/// connection that is verified with `authority` reaches that node.
struct SiteServer: Sendable, Equatable {
    /// The reason why no node was identified at an address.
    enum Failure: Error, Sendable {
        /// The server does not answer for the site, as a node of release 0.5.0 does not.
        case stranger
        case refused(MemberTrust.Refusal)
        case unreachable(String)

        var reason: String {
            switch self {
            case .stranger: "not a node that serves this site's client nodes"
            case .refused(let refusal): "\(refusal)"
            case .unreachable(let reason): reason
            }
        }
    }

    let tag: ClientTag
    /// The CA as PEM.
    let authority: String
    /// Nil for a server that is verified only with the CA of release 0.6.0, which all members share.
    var proof: MemberProof?

    /// Returns the member at an address, after a TLS handshake in which it has shown its proof.
    static func member(at address: String, trust: MemberTrust) async throws(Failure) -> SiteServer {
        let served = try await certificate(at: address, for: trust.tag)
        guard let shown = MemberProof.presented(in: served.der, issuers: served.issuers, for: trust.tag)
        else {
            throw .stranger
        }
        do { try trust.check(shown.proof) } catch { throw .refused(error) }
        return SiteServer(tag: trust.tag, authority: shown.authority, proof: shown.proof)
    }

    /// Returns the member at an address, or else the result of `legacy` if the server may run release 0.6.0.
    /// - Parameter trust: nil if the client node knows only the CA of that release.
    static func identify(
        at address: String, trust: MemberTrust?, legacy: () async throws(Failure) -> SiteServer
    ) async throws(Failure) -> SiteServer {
        guard let trust else { return try await legacy() }
        do { return try await member(at: address, trust: trust) } catch {
            switch error {
            case .stranger where trust.acceptsLegacy, .refused(.notVouchedFor) where trust.acceptsLegacy:
                return try await legacy()
            default: throw error
            }
        }
    }

    /// Returns the server at an address if it presents the CA that a token pins.
    static func legacy(at address: String, token: ClientToken.Legacy?) async throws(Failure) -> SiteServer {
        guard let token else { throw .stranger }
        let served = try await certificate(at: address, for: token.tag)
        guard let authority = ServerIdentity.authority(withPin: token.pin, among: served.issuers) else {
            throw .stranger
        }
        return SiteServer(tag: token.tag, authority: authority)
    }

    private static func certificate(at address: String, for tag: ClientTag) async throws(Failure)
        -> ServedCertificate
    {
        guard let origin = SiteNodeConnection.origin(of: address) else {
            throw .unreachable("invalid address")
        }
        do {
            return try await ServedCertificate(of: origin.host, port: origin.port, serverName: tag.serverName)
        } catch ChannelError.eof {
            throw .stranger
        } catch ChannelError.connectTimeout {
            throw .unreachable("no answer")
        } catch {
            throw .unreachable("cannot connect")
        }
    }

    /// Returns why a client node with this trust must no longer use the server, or nil if it may.
    func objection(of trust: MemberTrust?) -> String? {
        guard let trust else { return nil }
        guard let proof else { return trust.acceptsLegacy ? nil : Failure.stranger.reason }
        do { try trust.check(proof) } catch { return "\(error)" }
        return nil
    }
}
