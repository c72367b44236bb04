import Glibc
import NodeConfig
import NodeEnvironment
import Problems
import Support

/// Reads the routes that root has given to the machine's clients, and keeps the node's `machine-route.json` current.
/// All methods block.
struct RouteSetup {
    /// The order in which the clients' settings count.
    private static let precedence: [MachineClient] = [
        .docker, .containerd, .k3s, .rke2, .podman, .buildkit, .go,
    ]
    /// The node looks at the file every two seconds, and waits for a second look.
    private static let pickupTimeout = Duration.seconds(30)

    let machine: Machine

    /// Sets the machine's `routes`. Call this before the clients' own settings are planned.
    func add(to plan: inout ClientPlan) {
        let environments = ClientEnvironments(on: machine)
        let present = Self.nodeFile(at: MachineRoute.path(in: machine.dataDirectory)).flatMap {
            try? JSONCoding.decode(MachineRoute.self, from: $0)
        }
        let clients = Self.precedence.filter(machine.clients.contains).map { read($0, environments, present) }
        plan.clientRoutes = clients
        var node = machine.facts.routing ?? NodeRouting()
        if !node.hasProxy, clients.contains(where: { SavedProxy(ofClient: $0.variables) != nil }) {
            node.hasProxy = environments.hasNodeProxy
        }
        var routes = RoutePlan(
            clients, node: node, hasPrivateModules: !machine.facts.confidentialModules.isEmpty,
            certificates: machine.certificates)
        // dockerd's proxy may be in the file that cannot be read.
        if let present, machine.clients.contains(.docker), machine.docker?.settings == nil {
            routes.keepProxy(of: present)
        }
        let bypassing = routes.bypassingClients.map(\.rawValue).joined(separator: ", ")
        guard machine.task == .configure || machine.records.route != nil else {
            machine.routes.keepsClients = true
            let hasProxy = node.audience == .machine && routes.route.proxy != nil
            let hasMirror = !routes.decision.registries.isEmpty || routes.decision.moduleProxies != nil
            if hasProxy || hasMirror || !bypassing.isEmpty {
                plan.warnings.append(Problem(.localRouteIgnored))
            }
            return
        }
        machine.routes = routes.decision
        let registries = clients.map { ($0.kind.rawValue, $0.registries.map(\.record)) }
        machine.records.route = SetupRecords.Route(
            callerVariables: environments.caller, registries: Dictionary(registries) { $1 })
        for path in environments.ignoredFiles(of: clients.map(\.variables)) {
            plan.notes.append(
                "the node ignores \(SettingsError.printable(path)), because other users than root can change it; "
                    + "move its content to a file of root's, such as one in /etc")
        }
        if node.audience != .machine, !bypassing.isEmpty {
            plan.warnings.append(Problem(.localRouteDiffers, subject: bypassing))
        }
        plan.route = routes.route.lines
        if routes.route == MachineRoute() {
            addRemoval(to: &plan)
        } else {
            addWriting(routes.route, to: &plan)
        }
    }

    /// The clients stop using the node before it changes its sources.
    func addRemoval(to plan: inout ClientPlan) {
        let directory = machine.dataDirectory
        // Another machine's disk has a data directory of its own.
        let isBelowRoot = machine.task == .restore && machine.root.exists(directory)
        let path = MachineRoute.path(in: isBelowRoot ? machine.root.locate(directory) : directory)
        var status = stat()
        guard !directory.isEmpty, lstat(path, &status) == 0 else { return }
        plan.commands.append(
            PlannedCommand(forNode: "remove \(path)", .afterFiles) { _ in
                guard unlink(path) == 0 || errno == ENOENT else { throw MachineRoot.failure("removed", path) }
            })
    }

    /// The node changes its sources before a client uses it.
    private func addWriting(_ route: MachineRoute, to plan: inout ClientPlan) {
        let path = MachineRoute.path(in: machine.dataDirectory)
        let bytes = (try? JSONCoding.encode(route)) ?? []
        let isWritten = Self.nodeFile(at: path) == bytes
        guard !isWritten || machine.task == .configure && isAwaited(route) else { return }
        plan.commands.append(
            PlannedCommand(forNode: "write \(path)", .beforeFiles) { machine in
                try NodeFile.write(bytes, to: path, in: machine.dataDirectory)
                let deadline = ContinuousClock.now + Self.pickupTimeout
                while isAwaited(route), ContinuousClock.now < deadline { usleep(100_000) }
                // An update may have outdated facts, and then runs again.
                guard machine.task == .configure, isAwaited(route) else { return }
                throw CommandFailure(
                    .unavailable, "the running node does not apply it; run: sudo systemctl restart edgenode")
            })
    }

    /// Whether a node is running that does not follow the route yet.
    private func isAwaited(_ route: MachineRoute) -> Bool {
        let bytes = Self.nodeFile(at: CachedSources.path(in: machine.dataDirectory)) ?? []
        let applied = (try? JSONCoding.decode(CachedSources.self, from: bytes))?.route
        return applied != route.digest && DataDirectory(machine.dataDirectory).isInUse
    }

    private static func nodeFile(at path: String) -> [UInt8]? {
        try? MachineRoot.readRegularFile(path, named: path, limit: 16 << 20)
    }

    /// A client whose files cannot be read keeps its earlier route. Its own setup reports the error.
    private func read(_ kind: MachineClient, _ environments: ClientEnvironments, _ present: MachineRoute?)
        -> RoutePlan.Client
    {
        var client = RoutePlan.Client(kind: kind, variables: environments.variables(of: kind))
        client.isProxyTransient = environments.isTransient(client.variables)
        let authorities = try? machine.addedAuthorities(
            file: client.variables["SSL_CERT_FILE"], directories: client.variables["SSL_CERT_DIR"])
        client.authorities = authorities ?? []
        switch kind {
        case .docker: client.registries = DockerSetup(machine: machine).routes
        case .containerd: client.registries = ContainerdSetup(machine: machine).routes
        case .podman: client.registries = PodmanSetup(machine: machine).routes
        case .buildkit: client.registries = BuildKitSetup(machine: machine).routes
        case .k3s, .rke2: client.registries = RancherSetup(machine: machine, client: kind).routes
        case .go:
            client.modules = GoSetup(machine: machine).rootsRoute(
                exported: environments.profiles["GOPROXY"], ofCaller: environments.caller["GOPROXY"],
                earlier: present?.moduleProxies)
        }
        return client
    }
}
