import Support

/// The drop-in file that sets `config_path` on k0s. k0s watches the directory, regenerates containerd's configuration and
/// restarts containerd, which leaves the containers running. All methods block.
struct K0sDropIn {
    let path: String

    init(configDirectory: String) { path = configDirectory + "/containerd.d/edgenode.toml" }

    /// Whether k0s generated this configuration file. Otherwise, it ignores the drop-in files.
    static func isManaged(_ configuration: [UInt8]) -> Bool {
        configuration.split(separator: UInt8(ascii: "\n")).contains {
            $0.elementsEqual("# k0s_managed=true".utf8)
        }
    }

    /// Writes the file if k0s needs it. A `config_path` in another file is respected.
    /// - Returns: whether it wrote.
    func install(hostsDirectory: String, config: DaemonConfig, willWrite: (String) throws -> Void) throws
        -> Bool
    {
        // containerd does not start with both config_path and the legacy settings.
        guard config.isManagedByK0s, !config.hasLegacySettings,
            config.hostsDirectories.isEmpty || HostFiles.exists(path)
        else { return false }
        let text = """
            # Managed by the edgenode pod. Changes are overwritten.
            version = \(config.version)

            [plugins.\(StringLiteral.quoted(DaemonConfig.plugin(config.version))).registry]
              config_path = \(StringLiteral.quoted(hostsDirectory))

            """
        guard try HostFiles.read(path) != Array(text.utf8) else { return false }
        try willWrite(path)
        try HostFiles.write(Array(text.utf8), to: path)
        return true
    }

    /// Whether k0s has not regenerated the configuration since the file was written.
    func isPending(_ config: DaemonConfig) -> Bool {
        guard config.isManagedByK0s, let written = HostFiles.modificationTime(path),
            let generated = HostFiles.modificationTime(config.path)
        else { return false }
        return generated < written
    }
}
