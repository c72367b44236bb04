import Certificates
import Gossip
import HTTPFront
import Logging
import NIOPosix
import PeerExchange
import Support

/// Keeps the node's certificate current, and issues those of cluster members if the node has the CA's key. The server
/// notices the new files by itself.
package struct CertificateService: Responder {
    package static let path = "/api/v1/tls/certificate"

    private let directory: TLSDirectory
    private let key: NodeKey
    private let network: PeerNetwork?
    private let logger: Logger
    /// Returns the names and addresses of this node. Blocks.
    private let hosts: @Sendable () -> [HostName]

    package init(
        _ directory: TLSDirectory, key: NodeKey, network: PeerNetwork?, logger: Logger,
        hosts: @escaping @Sendable () -> [HostName]
    ) {
        (self.directory, self.key, self.network, self.logger, self.hosts) = (
            directory, key, network, logger, hosts
        )
    }

    /// Runs until the task is cancelled. It never reads the local time of day, which may be wrong.
    package func run() async {
        var (last, due, failure) = (Set<HostName>(), ContinuousClock.now, String?.none)
        repeat {
            let issuers = (network?.gossip.members ?? []).filter {
                $0.roles.contains(.issuer) && $0.state == .alive
            }.map(\.node)
            do {
                let (isIssuer, wanted) = try await NIOThreadPool.singleton.runIfActive {
                    (directory.isIssuer, directory.isIssuer || !issuers.isEmpty ? hosts() : [])
                }
                // An address that disappears is no reason for a new certificate.
                guard !wanted.isEmpty, .now >= due || !last.isSuperset(of: wanted) else { continue }
                (last, due) = (Set(wanted), .now + .seconds(10))
                let isNew =
                    isIssuer
                    ? try await NIOThreadPool.singleton.runIfActive {
                        try Issuer(directory).renew(for: wanted)
                    }
                    : try await request(wanted, from: issuers)
                if isNew { logger.notice("obtained a new TLS certificate") }
                (due, failure) = (.now + .seconds(6 * 3600), nil)
            } catch {
                if failure != "\(error)", !Task.isCancelled {
                    logger.warning("failed to renew the TLS certificate: \(error)")
                }
                failure = "\(error)"
            }
        } while (try? await Task.sleep(for: .seconds(3))) != nil
    }

    private func request(_ hosts: [HostName], from issuers: [NodeID]) async throws -> Bool {
        let (own, known) = try await NIOThreadPool.singleton.runIfActive {
            (
                try directory.key(in: directory.settings.keyFile).publicKey,
                try directory.authority?.publicKey.der
            )
        }
        let query = Base64URL.encode(CertificateRequest.signed(for: own, hosts: hosts, by: key))
        var failure: any Error = CancellationError()
        for issuer in issuers {
            do {
                let reply = try await network?.tunnel(
                    TunneledRequest("\(Self.path)?\(query)"), at: issuer, until: .now + .seconds(20))
                let text = String(decoding: reply?.body ?? [], as: UTF8.self)
                let chain = Certificate.all(pem: text)
                guard chain.count == 2, try chain[0].publicKey.der == own.der else {
                    throw CommandFailure(
                        .unavailable, "\(issuer) responded: \(QuotedText(String(text.prefix(200))))")
                }
                try chain[0].verify(roots: [chain[1]], at: nil)
                guard try known ?? chain[1].publicKey.der == chain[1].publicKey.der else {
                    throw CommandFailure(
                        .badData, "\(issuer) has another CA; to switch to it, remove \(directory.path)")
                }
                return try await NIOThreadPool.singleton.runIfActive {
                    try directory.install(chain[0], from: chain[1])
                }
            } catch { failure = error }
        }
        throw failure
    }

    /// Responds to a member's request.
    package func respond(to request: Request) -> Answer {
        .later {
            do {
                let asked = try CertificateRequest(parsing: Base64URL.decode(request.query ?? "") ?? [])
                let members = network?.gossip.members ?? []
                guard members.contains(where: { $0.node == asked.node && $0.state != .left }) else {
                    return .text(.forbidden, "the node is not known as a member yet")
                }
                return try await NIOThreadPool.singleton.runIfActive {
                    guard directory.isIssuer else {
                        return .text(.notFound, "it has no CA; run edgenode tls init there")
                    }
                    let issuer = try Issuer(directory)
                    let certificate = try issuer.issue(to: asked.key, for: allowed(asked, among: members))
                    return .text(.ok, certificate.pem + issuer.authority.certificate.pem)
                }
            } catch { return .text(Status(422), "\(error)") }
        }
    }

    /// A member gets no name or address of the issuer and no name of another member, so that it cannot impersonate them.
    private func allowed(_ asked: CertificateRequest, among members: [MemberView]) -> [HostName] {
        let names = Set(
            members.filter { $0.node != asked.node && $0.state != .left }.compactMap { $0.name?.lowercased() }
        )
        let own = Set(hosts())
        return asked.hosts.filter { host in
            if ["localhost", "127.0.0.1", "::1"].contains("\(host)") { return true }
            return !own.contains(host)
                && names.isDisjoint(with: ["\(host)", String("\(host)".prefix { $0 != "." })])
        }
    }
}
