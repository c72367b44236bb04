import ChunkStore
import Foundation
import ServerTesting
import Support
import Testing

@testable import NodeTestSupport

/// A copy of a release's configuration and of one of its data folders, with today's program at the release's date.
/// No upstream is reachable.
struct ReleasedSite {
    static let user = "alice:sample user password"
    static let token = "ci:edgenode_ee47c49497aed0ee185e6c9ca2c388ec306923ac1ae3d1b03aae26f37800991d"

    var node: NodeProcess
    let clusterAddress: String

    /// - Parameter data: the name of a data folder; nil = an empty one.
    init(_ release: Release, _ data: String?) async throws {
        node = try NodeProcess()
        clusterAddress = "127.0.0.1:\(try NodeProcess.freePort())"
        let files = try release.copyFiles(to: node.folder)
        let text = try release.read("etc/cluster.toml").replacing("/etc/edgenode", with: files)
        node.environment["EDGENODE_CONFIG"] = try node.folder.write(text, to: "cluster.toml")
        node.environment["EDGENODE_CLUSTER_LISTEN"] = clusterAddress
        let shift = try await ClockShift.variables(for: try release.date, in: node.folder)
        node.environment.merge(shift) { $1 }
        guard let data else { return }
        try FileManager.default.createDirectory(
            atPath: node.data, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        let unpacked = try await TestProcess.run(
            "/usr/bin/tar",
            [
                "-xzpf", "\(release.folder)/data/\(data).tar.gz", "-C", node.data, "--strip-components=1",
                "--no-same-owner",
            ])
        try #require(unpacked.status == 0, "\(unpacked.errors)")
    }

    // MARK: changes before the start

    func configure(_ change: (String) -> String) throws {
        _ = try node.folder.write(change(try node.folder.read("cluster.toml")), to: "cluster.toml")
    }

    /// Deletes the index, so that the node must rebuild it from the catalog and the packs.
    func deleteIndex() throws {
        try FileManager.default.removeItem(atPath: node.data + "/store/index.sqlite")
    }

    /// Opens a database of the store. The node must not run.
    func database(_ name: String) throws -> SQLiteConnection {
        try SQLiteConnection(
            path: "\(node.data)/store/\(name)", writable: true, files: try DatabaseFiles(PosixFileSystem()))
    }

    // MARK: requests

    /// Something that the release served, and to whom.
    struct Served: Sendable {
        var path: String
        var isPublic: Bool
        var answer: Answer
    }

    struct Answer: Equatable, Sendable {
        var status = 200
        var digest: String
        var type: String
    }

    /// Checks that a user gets the released bytes under each path, and that anonymous clients get only public ones.
    func expectServed(_ released: [Served], at url: String) async throws {
        let paths = released.map(\.path)
        for (one, answer) in zip(released, try await answers(paths, of: url, as: Self.user)) {
            #expect(answer == one.answer, "\(one.path)")
        }
        for (one, answer) in zip(released, try await answers(paths, of: url)) {
            #expect((answer.status == 200) == one.isPublic, "\(one.path): \(answer.status)")
        }
    }

    /// The paths for which a user gets another status than 404.
    func found(_ paths: [String], at url: String) async throws -> [String] {
        zip(paths, try await answers(paths, of: url, as: Self.user)).filter { $1.status != 404 }
            .map { "\($0): \($1.status)" }
    }

    /// What a node answers under many paths, asked one after the other over one connection.
    func answers(_ paths: [String], of url: String, as user: String? = nil) async throws -> [Answer] {
        let bodies = try TemporaryDirectory()
        var settings = "silent\nmax-time = 60\nwrite-out = \"%{http_code}\\t%{content_type}\\n\"\n"
        if let user { settings += "user = \"\(user)\"\n" }
        for (number, path) in paths.enumerated() {
            settings += "url = \"\(url)\(path)\"\noutput = \"\(bodies.path)/\(number)\"\n"
        }
        let result = try await TestProcess.run("/usr/bin/curl", ["--config", "-"], input: settings)
        let lines = result.output.split(separator: "\n")
        guard lines.count == paths.count else { throw CocoaError(.fileReadUnknown) }
        return lines.enumerated().map { number, line in
            let words = line.split(separator: "\t", omittingEmptySubsequences: false).map(String.init)
            let body = FileManager.default.contents(atPath: "\(bodies.path)/\(number)") ?? Data()
            return Answer(status: Int(words[0]) ?? 0, digest: Digest(of: body).hex, type: words[1])
        }
    }

    /// The body that a user gets for a request, which must succeed.
    static func body(_ url: String, method: String = "GET") async throws -> String {
        let result = try await TestProcess.run(
            "/usr/bin/curl", ["-fsS", "-m", "60", "-u", user, "-X", method, url])
        try #require(result.status == 0, "\(method) \(url): \(result.errors)")
        return result.output
    }

    /// Polls until `pending` returns nothing. After two minutes the test fails with what it returned last.
    static func waitFor(
        _ subject: String, sourceLocation: SourceLocation = #_sourceLocation,
        pending: () async throws -> [String]
    ) async throws {
        var rest: [String] = []
        do {
            try await waitUntil(timeout: .seconds(120), every: .milliseconds(250)) {
                rest = try await pending()
                return rest.isEmpty
            }
        } catch is WaitTimeout {
            try #require(rest.isEmpty, "\(subject): \(rest)", sourceLocation: sourceLocation)
        }
    }

    /// Stops nodes, which must exit with status 0.
    static func stop(_ processes: TestProcess...) async throws {
        for process in processes {
            process.signal(SIGTERM)
            let result = try await process.wait()
            #expect(result.status == 0, "\(result.errors)")
        }
    }
}
