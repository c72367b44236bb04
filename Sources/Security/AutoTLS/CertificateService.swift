import Certificates
import Gossip
import HTTPFront
import Logging
import NIOPosix
import PeerExchange
import Support

/// Keeps the node's certificate current, and issues those of cluster members if the node has the CA's key. The server
/// notices the new files by itself.
package final class CertificateService: Responder {
    package static let path = "/api/v1/tls/certificate"
    /// The query with which the issuer tells a member that its names have changed.
    private static let renewQuery = "renew"
    private static let interval = Duration.seconds(3)

    private let directory: TLSDirectory
    private let key: NodeKey
    private let network: PeerNetwork?
    private let logger: Logger
    /// Returns the names and addresses of this node. Blocks.
    private let hosts: @Sendable () -> [HostName]
    private let isRenewalRequested = Watched(false)
    /// Keeps requests that wait for the lock of the grants from occupying the thread pool.
    private let issuing = AsyncMutex()

    package init(
        _ directory: TLSDirectory, key: NodeKey, network: PeerNetwork?, logger: Logger,
        hosts: @escaping @Sendable () -> [HostName]
    ) {
        (self.directory, self.key, self.network, self.logger, self.hosts) = (
            directory, key, network, logger, hosts
        )
    }

    /// Runs until the task is cancelled.
    package func run() async {
        async let announcements: Void = announceGrants()
        await renewPeriodically()
        await announcements
    }

    private var aliveMembers: [MemberView] { (network?.gossip.members ?? []).filter { $0.state == .alive } }

    // MARK: this node's certificate

    /// Never reads the local time of day, which may be wrong.
    private func renewPeriodically() async {
        var (last, due, failure) = (Set<HostName>(), ContinuousClock.now, String?.none)
        await waitForIssuer()
        await PeriodicTask.run(every: Self.interval) {
            let issuers = aliveMembers.filter { $0.roles.contains(.issuer) }.map(\.node)
            if isRenewalRequested.update({ exchange(&$0, with: false) }) { due = .now }
            do {
                let (isIssuer, wanted) = try await NIOThreadPool.singleton.runIfActive { [self] in
                    (directory.isIssuer, directory.isIssuer || !issuers.isEmpty ? hosts() : [])
                }
                // An address that disappears is no reason for a new certificate.
                guard !wanted.isEmpty, .now >= due || !last.isSuperset(of: wanted) else { return }
                (last, due) = (Set(wanted), .now + .seconds(10))
                if isIssuer {
                    try await NIOThreadPool.singleton.runIfActive { [self] in
                        guard try Issuer(directory).renew(for: wanted) else { return }
                        logger.notice(
                            "issued a TLS certificate to this node",
                            metadata: directory.certificate?.logFields)
                    }
                } else {
                    try await renew(wanted, at: issuers)
                }
                (due, failure) = (.now + .seconds(6 * 3600), nil)
            } catch {
                if failure != "\(error)", !Task.isCancelled {
                    logger.warning("failed to renew the TLS certificate: \(error)")
                }
                failure = "\(error)"
            }
        }
    }

    /// Outside a cluster, only the node's own CA can issue a certificate.
    private func waitForIssuer() async {
        guard network == nil else { return }
        let isIssuer: @Sendable () -> Bool = { [directory] in directory.isIssuer }
        if (try? await NIOThreadPool.singleton.runIfActive(isIssuer)) == true { return }
        _ = await FilePoller.wait(until: isIssuer)
    }

    private func renew(_ hosts: [HostName], at issuers: [NodeID]) async throws {
        let (own, known, saved) = try await NIOThreadPool.singleton.runIfActive { [directory] in
            (
                try directory.key(in: directory.settings.keyFile), try directory.authority?.publicKey.der,
                directory.certificate
            )
        }
        var current = CertificateRequest.Current.absent
        if let saved, try saved.publicKey.der == own.publicKey.der { current = .held(saved) }
        let queries = try [current, .unknown].map {
            Base64URL.encode(try CertificateRequest.signed(for: own, hosts: hosts, current: $0, by: key))
        }
        var failure: any Error = CancellationError()
        for issuer in issuers {
            do {
                var reply = try await send(queries[0], to: issuer)
                // An issuer of release 0.3.0 rejects the fields for the current certificate.
                if reply.status == 422 { reply = try await send(queries[1], to: issuer) }
                let chain = Certificate.all(pem: reply.text)
                guard chain.count == 2, try chain[0].publicKey.der == own.publicKey.der else {
                    throw CommandFailure(
                        .unavailable, "\(issuer) responded: \(QuotedText(String(reply.text.prefix(200))))")
                }
                try chain[0].verify(roots: [chain[1]], at: nil)
                guard try known ?? chain[1].publicKey.der == chain[1].publicKey.der else {
                    throw CommandFailure(
                        .badData, "\(issuer) has another CA; to switch to it, remove \(directory.path)")
                }
                let isNew = try await NIOThreadPool.singleton.runIfActive { [directory] in
                    try directory.install(chain[0], from: chain[1])
                }
                if isNew { logger.notice("obtained a new TLS certificate", metadata: chain[0].logFields) }
                if !isNew, let saved, chain[0].expiry < saved.expiry {
                    logger.warning(
                        "kept the TLS certificate, because the issuer's new one ends sooner; check the issuer's clock, and upgrade it"
                    )
                }
                let missing = hosts.filter { !chain[0].covers($0) }
                if !missing.isEmpty {
                    logger.notice(
                        "the TLS certificate lacks \(missing.listed); for each name that clients use, run on the issuer: edgenode tls grant \(key.id) NAME"
                    )
                }
                return
            } catch { failure = error }
        }
        throw failure
    }

    private func send(_ query: String, to node: NodeID) async throws -> (status: Int, text: String) {
        let reply = try await network?.tunnel(
            TunneledRequest("\(Self.path)?\(query)"), at: node, until: .now + .seconds(20))
        return (Int(reply?.status ?? 0), String(decoding: reply?.body ?? [], as: UTF8.self))
    }

    // MARK: the certificates of members

    /// Tells members when their names have changed, so that they need not poll over the WAN.
    private func announceGrants() async {
        guard network != nil else { return }
        var (last, waiting) = (String?.none, Set<String>())
        await PeriodicTask.run(every: Self.interval, starting: .afterInterval) {
            do {
                let text = try await NIOThreadPool.singleton.runIfActive { [directory] in
                    try? TextFile(directory.grantsFile).text
                }
                if text != last {
                    last = text
                    let grants = try await NIOThreadPool.singleton.runIfActive { [directory] in
                        try directory.readGrants()
                    }
                    waiting = Set(grants.members.filter(\.value.needsRenewal).keys)
                }
            } catch {
                if !Task.isCancelled { logger.error("\(error)") }
            }
            guard !waiting.isEmpty else { return }
            for node in aliveMembers.map(\.node) where waiting.contains("\(node)") {
                if (try? await send(Self.renewQuery, to: node)) != nil { waiting.remove("\(node)") }
            }
        }
    }

    /// Responds to a member's request, or to the issuer's announcement.
    package func respond(to request: Request) -> Answer {
        let query = request.query ?? ""
        guard query != Self.renewQuery else {
            isRenewalRequested.update { $0 = true }
            return .now(.text(.ok, "the certificate will be renewed"))
        }
        return .later { [self] in
            do {
                return try await issuing.locked { @Sendable [self] in
                    try await NIOThreadPool.singleton.runIfActive { try self.issue(query) }
                }
            } catch { return .text(.internalServerError, "\(error)") }
        }
    }

    /// Blocks.
    private func issue(_ query: String) throws -> Response {
        let request: CertificateRequest
        do { request = try CertificateRequest(parsing: Base64URL.decode(query) ?? []) } catch {
            return .text(Status(422), "\(error)")
        }
        guard
            let member = network?.gossip.members.first(where: { $0.node == request.node && $0.state != .left }
            )
        else { return .text(.forbidden, "the node is not known as a member yet") }
        guard directory.isIssuer else { return .text(.notFound, "it has no CA; run edgenode tls init there") }
        let issuer = try Issuer(directory)
        switch try issuer.decide(
            request, name: member.name, roles: member.roles, reserved: hosts(), logger: logger)
        {
        case .certificate(let certificate):
            return .text(.ok, certificate.pem + issuer.authority.certificate.pem)
        case .needsGrant(let names):
            return .text(
                .forbidden,
                "upgrade this node, or see `edgenode tls grants` on the issuer; not granted: \(names.listed)")
        }
    }
}
