import FoundationEssentials
import Glibc
import GoModule
import MachineClients
import NodeConfig
import Support

/// The modules that the caller's go fetches without any proxy, as its `GONOPROXY` or `GOPRIVATE` demands.
enum DirectModules {
    private static let fileLimit = 64 << 10

    /// Reads the environment and the file of `go env -w`. Under sudo, it reads the calling user's file too. Blocks.
    static var patterns: ModulePatterns {
        let environment = ProcessInfo.processInfo.environment.filter { !$0.value.isEmpty }
        let callersHome = environment["SUDO_USER"].flatMap { getpwnam($0) }.map {
            String(cString: $0.pointee.pw_dir)
        }
        let folder = environment["XDG_CONFIG_HOME"] ?? environment["HOME"].map { $0 + "/.config" }
        var paths = [environment["GOENV"] ?? folder.map { $0 + "/go/env" }]
        if let callersHome { paths.append(callersHome + "/.config/go/env") }
        let lists = paths.compactMap { path -> String? in
            let bytes = path.flatMap { try? TextFile($0, limit: fileLimit, timeout: .zero).bytes }
            let file = VariableFile(bytes ?? [])
            return ["GONOPROXY", "GOPRIVATE"].lazy.compactMap { environment[$0] ?? file[$0]?.nilIfEmpty }
                .first
        }
        return ModulePatterns(commaSeparated: lists.joined(separator: ","))
    }
}
