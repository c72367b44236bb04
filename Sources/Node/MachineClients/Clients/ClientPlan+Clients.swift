import Problems

extension ClientPlan {
    /// Plans the settings of the machine's clients, for `configure` and `update`.
    package init(configuring machine: Machine) {
        self.init()
        RouteSetup(machine: machine).add(to: &self)
        let users = UserPlans(on: machine)
        let fallback = GoSetup(machine: machine).fallback(userProxies: users.publicProxies)
        ProxySetup(machine: machine, moduleFallback: fallback).add(to: &self)
        for client in machine.clients {
            do throws(SettingsError) { try add(client, users, on: machine) } catch {
                refuse(client, "\(error)")
            }
        }
        WatcherSetup(machine: machine).add(to: &self)
        users.add(to: &self)
        refusals += UnsupportedClients.problems(on: machine, rootlessDockerUser: users.rootlessDockerUser)
    }

    /// Plans the removal of all settings.
    package init(restoring machine: Machine) {
        self.init()
        ProxyRemoval(machine: machine).add(to: &self)
        RouteSetup(machine: machine).addRemoval(to: &self)
        UserPlans(on: machine).add(to: &self)
    }

    private mutating func add(_ client: MachineClient, _ users: UserPlans, on machine: Machine)
        throws(SettingsError)
    {
        switch client {
        case .docker: try DockerSetup(machine: machine).add(to: &self)
        case .containerd: try ContainerdSetup(machine: machine).add(to: &self)
        case .podman:
            try PodmanSetup(machine: machine).add(
                logins: users.logins, rootsTarget: users.rootsPodmanCheck, to: &self)
        case .buildkit: try BuildKitSetup(machine: machine).add(to: &self)
        case .k3s, .rke2: try RancherSetup(machine: machine, client: client).add(to: &self)
        case .go: GoSetup(machine: machine).add(checksRoot: users.publicProxies[0] != nil, to: &self)
        }
    }
}
