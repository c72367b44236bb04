import FoundationEssentials
import Glibc
import GoModule
import MachineClients
import NodeConfig
import OCI
import Prefetch
import Selectors
import Support
import Warming
import Workloads

/// Leaves the modules out of a request that the caller's go fetches without any proxy, as its `GONOPROXY` or `GOPRIVATE`
/// demands. The node would send their names to public servers, unless it knows them as private.
package struct DirectModules: Sendable {
    private let isKnown: @Sendable (ModulePath) -> Bool
    private let skipped = Watched<Set<ModulePath>>([])

    /// - Parameter isKnown: returns whether the node knows a module as private.
    package init(except isKnown: @escaping @Sendable (ModulePath) -> Bool) { self.isKnown = isKnown }

    /// A note for each module that has been left out. Fetching the request can add further ones.
    package var notes: [String] {
        skipped.value.sorted().map {
            "skipped \($0): go fetches it without the node, as GOPRIVATE or GONOPROXY demands"
        }
    }

    /// Reads the sources of a command. Blocks.
    package func request(_ sources: [String], _ parser: PinPattern, platforms: [Platform] = [])
        throws(CommandFailure) -> WarmRequest
    {
        let patterns = Result(catching: Self.patterns)
        let direct = (try? patterns.get()) ?? ModulePatterns()
        let request = try WarmRequest(sources, parser, platforms: platforms) { path in
            guard direct.matches(path), !isKnown(path) else { return false }
            skipped.update { _ = $0.insert(path) }
            return true
        }
        if case .failure(let failure) = patterns, !request.modules.items.isEmpty {
            throw CommandFailure(
                failure.status,
                "\(failure); it may set GOPRIVATE, so make it readable, or set GONOPROXY instead")
        }
        return request
    }

    /// Reads the environment and the file of `go env -w`. Under sudo, it reads the calling user's file too.
    private static func patterns() throws(CommandFailure) -> ModulePatterns {
        let environment = ProcessInfo.processInfo.environment.filter { !$0.value.isEmpty }
        if let list = environment["GONOPROXY"] { return ModulePatterns(commaSeparated: list) }
        let callersHome = environment["SUDO_USER"].flatMap { getpwnam($0) }.map {
            String(cString: $0.pointee.pw_dir)
        }
        let folder = environment["XDG_CONFIG_HOME"] ?? environment["HOME"].map { $0 + "/.config" }
        var paths = [environment["GOENV"] ?? folder.map { $0 + "/go/env" }]
        if let callersHome { paths.append(callersHome + "/.config/go/env") }
        var lists: [String?] = []
        for path in paths {
            var bytes: [UInt8] = []
            if let path, try UserFile.type(of: path) == S_IFREG { bytes = try UserFile.bytes(of: path) }
            let file = VariableFile(bytes)
            lists.append(file["GONOPROXY"]?.nilIfEmpty ?? environment["GOPRIVATE"] ?? file["GOPRIVATE"])
        }
        return ModulePatterns(commaSeparated: lists.compactMap(\.self).joined(separator: ","))
    }
}
