import Foundation

@testable import NodeTestSupport

/// The configuration and data directory of a node that real clients use. `NodeProcess` starts it.
final class Node: Sendable {
    /// What the node is told.
    struct Plan: Sendable {
        /// As GOPROXY: URLs joined by `,` or `|`.
        var upstreams: String
        var databases: [Database]
        /// More lines for sections, by the section's name.
        var settings: [String: [String]] = [:]
        /// Registries, each as the lines of its table.
        var registries: [[String]] = []
    }

    struct Database: Sendable {
        var name: String
        var key: String
        /// Nil = the configuration names no address for it.
        var url: String?
        var patterns = ["*"]

        init(_ proxy: Upstream.Proxy, patterns: [String] = ["*"]) {
            self.init(
                name: proxy.databaseName, key: proxy.databaseKey, url: proxy.databaseURL, patterns: patterns)
        }

        init(name: String, key: String, url: String?, patterns: [String] = ["*"]) {
            (self.name, self.key, self.url, self.patterns) = (name, key, url, patterns)
        }
    }

    let plan: Plan
    let folder: String
    /// The network that the node lives in; nil = that of the tests themselves.
    let network: LoopbackNamespace?
    let port: UInt16
    private let process: TestProcess
    var log: String { process.log }
    var processID: pid_t { process.identifier }
    var url: String { "http://127.0.0.1:\(port)" }

    private init(
        _ plan: Plan, _ folder: String, _ network: LoopbackNamespace?, _ port: UInt16, _ process: TestProcess
    ) {
        (self.plan, self.folder, self.network, self.port, self.process) = (
            plan, folder, network, port, process
        )
    }

    /// Starts a node whose data stand in `folder` and waits until it answers.
    static func start(
        _ plan: Plan, in folder: String, network: LoopbackNamespace? = nil, port wanted: UInt16? = nil
    ) async throws -> Node {
        let port = try await blocking(in: network) { try wanted ?? freePort() }
        let file = folder + "/cluster.toml"
        try plan.document(dataFolder: folder + "/data", port: port)
            .write(toFile: file, atomically: true, encoding: .utf8)
        let (process, _) = try await NodeProcess.start(
            ["--config", file], environment: environment(home: folder), wrapper: network?.entering([]) ?? [])
        return Node(plan, folder, network, port, process)
    }

    private static func environment(home: String) -> [String: String] {
        let variables = ["HOME": home, "PATH": "/usr/bin:/bin", "SWIFT_BACKTRACE": "enable=no"]
        return ClockShift.inheriting(CrashWatch.reporting(variables))
    }

    /// Ends the node as a service manager does.
    @discardableResult
    func stop() async throws -> Int32 {
        process.signal(SIGTERM)
        return try await process.wait(seconds: 20).status
    }

    /// Ends the node as a power cut does to its process.
    func killAtOnce() async throws {
        process.signal(SIGKILL)
        _ = try await process.wait(seconds: 20)
    }

    /// A new process on the same data.
    func restarted() async throws -> Node {
        try await Self.start(plan, in: folder, network: network, port: network == nil ? nil : port)
    }

    /// Runs another command of the same binary with the same configuration.
    func command(_ words: [String], seconds: Double = 120) async throws -> (code: Int32, text: String) {
        try await blocking { [folder] in
            let process = try ChildProcess(
                Project.node, words + ["--config", folder + "/cluster.toml"],
                environment: Self.environment(home: folder))
            return (try process.wait(seconds: seconds), process.text)
        }
    }
}

extension Node.Plan {
    /// The configuration file.
    func document(dataFolder: String, port: UInt16) -> String {
        var sections: [String: [String]] = settings
        sections["node", default: []] += ["data_dir = \"\(dataFolder)\"", "listen = [\"127.0.0.1:\(port)\"]"]
        sections["go", default: []] += ["upstreams = \"\(upstreams)\""]
        var text = ""
        for (name, lines) in sections.sorted(by: { $0.key < $1.key }) {
            text += "[\(name)]\n" + lines.map { $0 + "\n" }.joined() + "\n"
        }
        for database in databases {
            text += """
                [[sumdb]]
                name = "\(database.name)"
                key = "\(database.key)"
                \(database.url.map { "url = \"\($0)\"" } ?? "")
                patterns = [\(database.patterns.map { "\"\($0)\"" }.joined(separator: ", "))]


                """
        }
        for lines in registries {
            text += "[[registry.upstream]]\n" + lines.map { $0 + "\n" }.joined() + "\n"
        }
        return text
    }
}
