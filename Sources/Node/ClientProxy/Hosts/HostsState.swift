import Support

/// What `edgenode-hosts.service` leaves on the disk, for the service and for the commands that clean up after it. All
/// methods block.
package enum HostsState {
    package static let directory = "/var/lib/edgenode-hosts"
    private static let addressFile = StateFile(directory + "/addresses.json")

    /// The last answers of the DNS, by name.
    package static var addresses: [String: [String]] {
        (try? addressFile.read([String: [String]].self)) ?? [:]
    }

    /// Whether /etc/hosts has an entry of the service.
    package static var hasEntries: Bool {
        var file = systemFile(settings: ProxySettings.read(from: ProxySettings.path))
        return (try? file.read())?.own.isEmpty == false
    }

    static func save(_ addresses: [String: [String]]) throws {
        try addressFile.write(JSONCoding.encode(addresses))
    }

    /// Removes the entries from /etc/hosts and from its copies.
    /// - Parameter keepsDockerHub: writes the entry that stays while the DNS answers, if its address is known.
    package static func removeEntries(keepsDockerHub: Bool = false) throws {
        let settings = ProxySettings.read(from: ProxySettings.path)
        var file = systemFile(settings: settings)
        let name = HostsPlan.dockerHub
        let isWanted = keepsDockerHub && settings?.offlineHosts.contains(name) == true
        let isKept = try isWanted && !file.read().otherNames.contains(name)
        let entries = isKept ? addresses.filter { $0.key == name } : [:]
        cleanCopies(keeping: entries, settings: settings)
        try file.write(entries)
    }

    /// Removes all other entries from the containers' copies of /etc/hosts.
    static func cleanCopies(keeping entries: [String: [String]], settings: ProxySettings?) {
        let registries = registries(in: settings)
        for var copy in HostsFile.copies(
            inDockerRoot: settings?.dockerRoot ?? ProxySettings.defaultDockerRoot)
        {
            copy.registries = registries
            // A container can be removed at any time, and can put anything into its copy.
            guard let own = try? copy.read().own, !own.isEmpty else { continue }
            _ = try? copy.write(own.filter { Set($0.value) == Set(entries[$0.key] ?? []) })
        }
    }

    private static func systemFile(settings: ProxySettings?) -> HostsFile {
        var file = HostsFile()
        file.registries = registries(in: settings)
        return file
    }

    private static func registries(in settings: ProxySettings?) -> Set<String> {
        Set(addresses.keys).union(settings?.hostNames ?? [])
    }
}
