extension NodeConfiguration {
    /// The files that the node watches, apart from its own certificate: credentials, CA certificates and client certificates.
    package var secretFiles: [String] {
        var files = [
            access.credentialsFile, upstream.proxyPasswordFile, upstream.netrcFile,
            upstream.parentPasswordFile, upstream.parentTokenFile, registry.dockerConfig,
        ]
        files += upstream.caFiles + [https.clientCAFile]
        for provider in access.identity.providers { files += [provider.keysFile, provider.caFile] }
        for host in go.hosts { files += [host.passwordFile, host.tokenFile] }
        for entry in registry.entries {
            switch entry.secret {
            case .password(_, let file), .token(let file): files.append(file)
            case .helper, .ecr, nil: break
            }
            files += [entry.upstream.clientCertificateFile, entry.upstream.clientKeyFile]
            files += entry.upstream.caFiles
        }
        files += policy.map(\.tokenFile) + policy.flatMap { $0.requirements?.files ?? [] }
        files += registry.containerdHosts?.paths ?? []
        if audience.followsMachineRoute { files.append(MachineRoute.path(in: node.dataDirectory)) }
        files += provided.secrets.map(\.file)
        return Set(files.compactMap(\.self)).sorted()
    }
}
