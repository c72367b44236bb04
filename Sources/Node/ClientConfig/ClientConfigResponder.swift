import Access
import FoundationEssentials
import HTTPFront
import NodeConfig
import NodeTrust
import Support

/// Serves client settings as shell scripts: `/client-config/<client>` for one client, and `/client-config`
/// for all clients on a machine. `edgenode client-config` on another machine requests JSON from the latter.
package struct ClientConfigResponder: Responder {
    package let offer: ClientSetupProvider
    package let access: AccessRules
    let observer: (any ClientSetupObserver)?

    /// - Parameter access: decides which settings each caller may see.
    package static func routes(
        _ offer: ClientSetupProvider, access: AccessRules, observer: (any ClientSetupObserver)? = nil
    ) -> [Router.Route] {
        let responder = ClientConfigResponder(offer: offer, access: access, observer: observer)
        return [
            Router.Route(
                .exact(ClientSetupInfo.path), about: "setup script for all clients on a machine", responder),
            Router.Route(
                .prefix(ClientSetupInfo.path + "/"),
                about: "setup script for one client: go, docker, containerd, ...",
                responder),
        ]
    }

    package func respond(to request: Request) -> Answer {
        if let refusal = request.readOnlyRefusal { return refusal }
        switch request.target.dropFirst(ClientSetupInfo.path.count) {
        case "/ca.crt":
            return .now(
                offer.authority.map { .text(.ok, $0) }
                    ?? .text(.notFound, "this node has no built-in CA; see edgenode tls init"))
        case "/earlier-ca.crt":
            return .later { .text(.ok, (try? await StateFile.onThread { offer.earlierAuthorities }) ?? "") }
        case "/uninstall":
            observer?.noteUninstall(by: request)
            return .now(.text(.ok, ClientScript(uninstalling: request.ownAddress.map { [$0] } ?? []).text))
        case "/refresh":
            if let proof = QueryFields(request.query).values("removed").first, let client = request.client {
                offer.takeRemovalNotice(proof, from: client)
            }
        default: break
        }
        return .later {
            let accept = request.headers["Accept"]
            let isData =
                request.target == ClientSetupInfo.path
                && (accept ?? "application/json").contains("application/json")
            switch await access.scope(of: request) {
            case .success(let scope):
                if offer.membership?.isRemoved == true {
                    return answerAsRemoved(request, offer.metadata(for: scope), isData: isData)
                }
                let metadata: ClientSetupInfo
                do throws(CommandFailure) {
                    metadata = try await offer.withParentNames().metadata(for: scope)
                } catch {
                    let text = isData ? error.message : ClientScript(refusal: error.message).text
                    return .text(.serviceUnavailable, text, headers: ["Retry-After": "5"])
                }
                if request.target == RefreshData.path { return refreshData(request, metadata) }
                return isData ? json(metadata) : answer(request, metadata)
            case .failure(let refusal):
                let text = isData ? refusal.reason : ClientScript(refusal: refusal.reason).text
                return .text(refusal.status, text, headers: refusal.headers)
            }
        }
    }

    private func json(_ metadata: ClientSetupInfo) -> Response {
        do {
            return .json(Array(try JSONEncoder().encode(metadata)))
        } catch {
            return .text(.internalServerError, "Failed to encode the settings as JSON: \(error)")
        }
    }

    private func answerAsRemoved(_ request: Request, _ metadata: ClientSetupInfo, isData: Bool) -> Response {
        guard request.target == RefreshData.path else {
            let reason =
                "this node was removed from its site; use the clients' command that `edgenode tls show` prints on a current node"
            return .text(Status(410), isData ? reason : ClientScript(refusal: reason).text)
        }
        let fields = QueryFields(request.query)
        guard fields.values("script").isEmpty, !fields.values("refresh").isEmpty else {
            return refreshData(request, metadata)
        }
        // The refresh of release 0.5.0 keeps a node that gives any complete response, even an error.
        return Response(
            status: .ok, headers: ["Cache-Control": "no-store"], body: .stream(length: 1, NoBody()))
    }

    private func refreshData(_ request: Request, _ metadata: ClientSetupInfo) -> Response {
        guard let membership = offer.membership, let address = request.ownAddress else {
            return .text(.notFound, "only the nodes of an enrolled site have refresh data")
        }
        // A dockerd without a proxy can use only some of the registries.
        let usable = QueryFields(request.query).values("only").first?.split(separator: ",")
        if !membership.isRemoved {
            observer?.noteSettings(
                sentTo: request, nodes: metadata.nodes(startingWith: address),
                registries: metadata.registries.map(\.name).filter { usable?.contains($0[...]) ?? true })
        }
        let data = RefreshData(
            metadata, hostName: ProcessInfo.processInfo.hostName, membership: membership,
            needed: observer?.neededRegistries ?? [])
        return .text(.ok, data.text, headers: ["Cache-Control": "no-store"])
    }

    private func answer(_ request: Request, _ metadata: ClientSetupInfo) -> Response {
        do throws(CommandFailure) {
            return .text(.ok, try script(request, metadata).text, headers: ["Cache-Control": "no-store"])
        } catch {
            let status = error.status == .noInput ? Status.notFound : .badRequest
            return .text(status, ClientScript(refusal: error.message).text)
        }
    }

    private func script(_ request: Request, _ metadata: ClientSetupInfo) throws(CommandFailure)
        -> ClientScript
    {
        let fields = QueryFields(request.query)
        var urls = fields.values("url")
        let name = request.target.dropFirst(ClientSetupInfo.path.count + 1)
        let form = fields.values("form").first.flatMap(ClientSettings.Form.init) ?? .shell
        // This route needs no login, and a script repeats the values for each pair of a URL and a registry.
        let values = urls + fields.values("ca") + fields.values("hosts-dir") + [request.ownAddress ?? ""]
        guard urls.count <= 16, fields.values("registry").count <= 64,
            values.allSatisfy({ $0.utf8.count <= 256 })
        else {
            throw CommandFailure(
                .usage,
                "specify at most 16 URLs and 64 registries, and keep each URL and path within 256 bytes")
        }
        if urls.isEmpty {
            guard let address = request.ownAddress else {
                throw CommandFailure(
                    .usage, "specify the URL that clients use to reach the node: ?url=http://<host>:<port>")
            }
            urls =
                name == "go" && form == .buildArguments
                ? metadata.nodes(startingWith: offer.buildURL(for: address))
                : metadata.nodes(startingWith: address, isLocal: request.isFromThisMachine)
        }
        if name == "go" {
            for url in urls { _ = try MirrorSettings.url(url) }
            return ClientScript(ClientSettings(metadata, nodes: urls), form: form)
        }
        let client = ContainerClient(rawValue: String(name))
        guard client != nil || name.isEmpty else {
            throw CommandFailure(
                .noInput,
                "unknown client; settings are available for go, "
                    + ContainerClient.allCases.map(\.rawValue).joined(separator: ", "))
        }
        var settings = try MirrorSettings(
            metadata, nodes: urls, registries: fields.values("registry"),
            caFile: fields.values("ca").first)
        if let folder = fields.values("hosts-dir").first { try settings.look(in: folder) }
        for option in ["fallback", "scan", "settings-only"]
        where !fields.values(option).allSatisfy(["yes", "no"].contains) {
            throw CommandFailure(.usage, "\(option) must be yes or no")
        }
        settings.writesOnlySettings = fields.values("settings-only").contains("yes")
        settings.scansNetwork = !fields.values("scan").contains("no")
        settings.fallsBack = !fields.values("fallback").contains("no")
        // A refresh sends no credentials, so it would remove the registries that only this user is told.
        settings.followsSite = fields.values("url").isEmpty && !request.bringsCredentials
        settings.replacesFiles = fields.values("replace") == ["yes"]
        settings.restartsDocker = fields.values("restart") == ["yes"]
        if let client { return try ClientScript(client, settings) }
        observer?.noteSettings(sentTo: request, nodes: urls, registries: settings.registries.map(\.name.text))
        let query = request.query.map { "?" + $0 } ?? ""
        return ClientScript(
            everyClientOf: settings, go: ClientSettings(metadata, nodes: urls),
            goCommand:
                "eval \"$(curl -fsS \(ShellText.argument("\(settings.nodes[0])\(ClientSetupInfo.path)/go\(query)")))\""
        )
    }
}

/// Ends before the announced length, so that the server closes the connection.
private struct NoBody: BodyProducer {
    func next() async throws -> BodyPart? { nil }
    func cancelled() {}
}

extension Request {
    /// Whether the client has connected to one of this machine's addresses from that address. A reverse proxy on this
    /// machine has another source address than the one that its clients use.
    fileprivate var isFromThisMachine: Bool {
        guard let source = remoteAddress?.ipAddress,
            headers["Host"]?.split(separator: ":").first == source[...]
        else { return false }
        return NetworkInterfaces.addresses.contains(source)
    }
}
