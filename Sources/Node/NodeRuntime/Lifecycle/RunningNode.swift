import ClientJoin
import Glibc
import HTTPFront
import MachineClients
import NodeConfig
import NodeEnvironment
import NodeLogging
import Support
import Warming

/// The listeners and background services of a node whose components are open.
package struct RunningNode: Sendable {
    package let components: NodeComponents
    package let reloader: ConfigurationReloader

    /// Listens, writes the run file and starts the services. Returns the URLs for clients on this machine.
    package func serve(repair: IdentityRepair, owner: ComponentOwner) async throws -> [String] {
        let parts = components
        let configuration = parts.configuration
        let folder = DataDirectory(configuration.node.dataDirectory)
        let output = parts.persistent.output
        owner.onStop(at: .runFiles) { ControlSocket(in: folder).remove() }
        let logger = output.logger("node")
        var controlSettings = configuration.controlConfiguration
        do {
            controlSettings.unixListener = try ControlSocket(in: folder).listen(
                backlog: controlSettings.backlog)
        } catch {
            logger.warning(
                "failed to create the socket for edgenode commands; they use a loopback port until the node restarts",
                metadata: ["reason": "\(error)"])
        }
        for part in parts.parts { await part.prepareToServe() }
        let control = try await listen(
            controlSettings, reloader.controlResponder(), metrics: HTTPServerMetrics(), accessLog: nil,
            owner: owner)
        // A response takes about as much CPU time as 10 kB of a body.
        parts.persistent.store.yieldToClients { [front = parts.metrics.front] in
            front.bytes.total + 10_000 * front.hits.total
        }
        let accessLog =
            configuration.log.requests ? AccessLog(logger: output.logger(LogOutput.accessLabel)).write : nil
        let server = try await listen(
            configuration.frontConfiguration, reloader.responder(), metrics: parts.metrics.front,
            accessLog: accessLog, owner: owner)
        reloader.replaceResponders(of: server)
        await parts.persistent.clientAuthority.serve(on: server)
        let runFile = RunFile(
            version: Version.text, process: getpid(),
            control: Self.url(of: control, secure: false).first ?? "",
            front: Self.url(of: server, secure: configuration.refusesHTTP),
            token: parts.persistent.commandSecret)
        parts.persistent.diagnostics.connect(runFile)
        let warming = ScheduledWarming(
            parts.warmingEnvironment, file: folder.warmings, logger: output.logger("warm"))
        parts.status.follows(warming)
        parts.status.follows(server.plainClients)
        if !configuration.https.allowsHTTP, configuration.servedTLS == nil {
            logger.warning(
                "tls.allow_http = false has no effect until the node has a certificate; run edgenode tls init"
            )
        }
        reloader.serves(server, control, warming)
        owner.onStop(at: .announcements) {
            runFile.remove(from: folder.runFile)
            parts.status.stop()
            reloader.end()
        }
        // The service that retries the write may have succeeded while the node was stopping.
        owner.onStop(at: .runFiles) { runFile.remove(from: folder.runFile) }
        var services = services(repair: repair)
        services.append { await warming.run() }
        do { try runFile.write(to: folder.runFile) } catch {
            services.append { await runFile.write(to: folder.runFile, every: .seconds(1), logger: logger) }
            logger.error(
                "failed to save this node's address in the data directory; edgenode commands cannot reach the node until the directory is writable",
                metadata: ["reason": "\(error)"])
        }
        logger.notice(
            "node identity",
            metadata: ["key": "\(parts.persistent.nodeKey.id)", "version": "\(Version.text)"])
        owner.run(services)
        return runFile.front
    }

    private func services(repair: IdentityRepair) -> [ComponentOwner.Action] {
        let parts = components
        let persistent = parts.persistent
        let logger = persistent.output.logger("node")
        let configuration: @Sendable () -> NodeConfiguration = { parts.configuration }
        let reload: @Sendable () async throws -> Void = { _ = try await reloader.reload() }
        let own: [ComponentOwner.Action] = [
            { await parts.maintain() },
            { await parts.closeUnused() },
            { await parts.keepHistory() },
            { await parts.status.run() },
            { await reloader.follow() },
            { await parts.names.run() },
            {
                await SetupPublisher.run(
                    logger: logger, changes: reloader.changes, configuration: configuration,
                    rolloutRegistries: { parts.site?.rolloutRegistries ?? [] },
                    hasSuspects: { parts.bypasses.hasSuspects }, hasOutage: { parts.site?.hasOutage ?? false }
                )
            },
            { await parts.certificates.run() },
            { await persistent.clientAuthority.run() },
            { await persistent.cluster?.rotation.run() },
            { await persistent.cluster?.rootKeyService.run() },
            { await repair.run(configuration: configuration, reload: reload) },
            {
                guard let siteNodes = persistent.siteNodes else { return }
                await SiteNodeWatcher(siteNodes, logger: logger).run(
                    configuration: configuration, reload: reload,
                    onChange: { persistent.events.send(.contactChanged) })
            },
            { await HeapTuning.trimPeriodically() },
        ]
        return own + parts.parts.map { part in { @Sendable in await part.run(in: self) } }
    }

    /// Starts a server, which stops within the grace period that is configured by then.
    private func listen(
        _ configuration: HTTPServer.Configuration, _ responder: any Responder, metrics: HTTPServerMetrics,
        accessLog: (@Sendable (AccessRecord) -> Void)?, owner: ComponentOwner
    ) async throws(CommandFailure) -> HTTPServer {
        do {
            let server = try await HTTPServer.start(
                configuration, responder: responder, metrics: metrics, accessLog: accessLog)
            owner.onStop(at: .listeners) {
                await server.shutdown(grace: components.configuration.limits.shutdownGrace)
            }
            return server
        } catch let error as TLSSettingsError {
            throw CommandFailure(.configuration, "tls: \(error)")
        } catch let error as HTTPServerError {
            var status = CommandFailure.Status.unavailable
            if case .cannotListen(_, _, isForbidden: true) = error { status = .noPermission }
            throw CommandFailure(status, "node.listen: \(error)")
        } catch {
            throw CommandFailure(.software, "cannot start the HTTP server: \(error)")
        }
    }

    /// Returns the URLs at which clients on this machine reach a server, whatever address it listens on.
    private static func url(of server: HTTPServer, secure: Bool) -> [String] {
        server.addresses.compactMap { address in
            guard let host = address.ipAddress, let port = address.port else { return nil }
            // Few clients accept an IPv6 address, and `::` also accepts IPv4 unless another listener has the
            // port.
            let isAlone = server.addresses.count { $0.port == port } == 1
            let near =
                host == "0.0.0.0" || host == "::" && isAlone ? "127.0.0.1" : host == "::" ? "::1" : host
            return "\(secure ? "https" : "http")://\(ListenAddress(trusted: near, port: port))"
        }
    }

}
