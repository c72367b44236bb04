import FleetConfig
import FleetPages
import Foundation
import NodeCluster
import StatusReport
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeConfig
@testable import NodeTestSupport

@Suite("The interface of an earlier release is still there", .serialized)
struct SurfaceTests {
    @Test(arguments: Release.all)
    func keepsCommandsOptionsAndEnvironmentVariables(release: Release) async throws {
        let node = try NodeProcess()
        let help = try await node.run("--experimental-dump-help").output
        let metadata = try JSONDecoder().decode(Surface.Help.self, from: Data(help.utf8)).command.metadata()
        try Surface(release).expect("command", in: metadata.commands)
        try Surface(release).expect("option", in: metadata.options)
        let variables = try await node.run("config", "variables").output.split(separator: "\n").map(
            String.init)
        try Surface(release).expect("variable", in: Set(variables + ConfigurationReader.reserved))
    }

    @Test(arguments: Release.all)
    func keepsConfigurationKeysAndDefaults(release: Release) async throws {
        let example = try release.read("cluster.example.toml")
        let environment = ["HOME": "/h"]
        let defaults = try NodeConfiguration.parse(example, environment: environment, sections: .ofSite)
        // The one default that changed in 0.7.0 gave wrong results. The changelog names this line, which restores it.
        let since = Release.all.drop { $0.name != Release.v070.name }.map(\.name)
        let restored = since.contains(release.name) ? "" : "[registry]\nfresh_for = \"5m\""
        let none = try NodeConfiguration.parse(restored, environment: environment, sections: .ofSite)
        #expect(
            defaults.configuration == none.configuration,
            "a default is another one. \(Surface(release).advice)")
        let node = try NodeProcess()
        let files = try release.copyFiles(to: node.folder)
        let names = try FileManager.default.contentsOfDirectory(atPath: files).filter { $0.contains("-key") }
        #expect(names.contains("every-key.toml"))
        for name in names {
            let text = try node.folder.read("etc/\(name)").replacing("/etc/edgenode", with: files)
            let checked = try await node.run(
                "config", "check", "--config", try node.folder.write(text, to: "c.toml"))
            #expect(checked.status == 0, "\(name): \(checked.errors) \(Surface(release).advice)")
        }
    }

    @Test(arguments: Release.all)
    func keepsReleasedExitStatuses(release: Release) async throws {
        var site = try await ReleasedSite(release, release.founderData)
        site.node.environment["EDGENODE_NODE_LISTEN"] = "127.0.0.1:\(try NodeProcess.freePort())"
        for line in try Surface(release).released("exit") {
            let words = line[1].split(separator: " ").map(String.init)
            let result = try await TestProcess.run(
                NodeProcess.program, words, environment: site.node.environment, input: "\n")
            #expect(
                result.status == Int32(line[0]), "\(line[1]): \(result.errors) \(Surface(release).advice)")
        }
    }

    @Test(arguments: Release.all)
    func keepsStatusAndPeerReportFields(release: Release) throws {
        let (decoder, encoder) = (JSONDecoder(), JSONEncoder())
        try same(ClusterSummary.self, "peers", of: release, decoder, encoder)
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        decoder.userInfo = SiteSection.userInfo(decoding: NodeStatus.Site.self)
        encoder.keyEncodingStrategy = .convertToSnakeCase
        try same(NodeStatusReport.self, "status", of: release, decoder, encoder)
    }

    /// What a node of the release wrote comes out of today's types with every field as it was; new ones may stand beside.
    private func same<Report: Codable>(
        _ type: Report.Type, _ name: String, of release: Release, _ decoder: JSONDecoder,
        _ encoder: JSONEncoder
    ) throws {
        let bytes = Data(try release.read("json/\(name).json").utf8)
        let released = try JSONLeaves(bytes)
        let today = try JSONLeaves(try encoder.encode(try decoder.decode(type, from: bytes)))
        #expect(released.values.count > 20)
        #expect(released.missing(in: today).isEmpty, "\(Surface(release).advice)")
    }

    @Test(arguments: [Release.vf94722c8, .v030, .v040, .v050, .v060, .v070])
    func keepsRoutesMetricsAndJSONFields(release: Release) async throws {
        let surface = Surface(release)
        let site = try await ReleasedSite(release, release.founderData)
        let extra = try release.read("etc/surface.toml").replacing(
            "/etc/edgenode", with: site.node.folder.path + "/etc")
        try site.configure { $0 + extra }
        let (first, url) = try await site.node.start()
        var member = try await ReleasedSite(release, "second")
        member.node.environment["EDGENODE_CLUSTER_SEEDS"] = site.clusterAddress
        // In a container, a node reports no machine ID. With another ID than the fixture's, it would count as a clone.
        member.node.environment["container"] = "other"
        let (second, _) = try await member.node.start()
        try await expectRoutes(of: surface, at: url)
        // Some series and fields appear only after the nodes have met.
        try await ReleasedSite.waitFor(surface.advice) {
            try surface.missing("metric", in: Surface.metrics(try await ReleasedSite.body(url + "/metrics")))
        }
        for (source, lines) in Dictionary(grouping: try surface.released("field"), by: { $0[0] }) {
            try await ReleasedSite.waitFor("\(source). \(surface.advice)") {
                let today = try await fields(from: source, of: site, at: url)
                return lines.map { $0[1] }.filter { !today.contains($0) }
            }
        }
        try await ReleasedSite.stop(second, first)
    }

    /// Sends the released requests in order. The path `LOCATION` stands for the last `Location` header.
    private func expectRoutes(of surface: Surface, at url: String) async throws {
        var location = ""
        for line in try surface.released("route") {
            let (method, status) = (line[0], line[2])
            var words = ["-s", "-m", "60", "-o", "/dev/null", "-u", ReleasedSite.user]
            words += ["-w", "%{http_code} %header{location}"] + (method == "HEAD" ? ["-I"] : ["-X", method])
            if line.count == 5 { words += ["-H", "Content-Type: \(line[3])", "--data-raw", line[4]] }
            words.append(url + line[1].replacing("LOCATION", with: location))
            let answer = try await TestProcess.run("/usr/bin/curl", words).output.split(separator: " ")
            #expect(answer.first.map(String.init) == status, "\(method) \(line[1]). \(surface.advice)")
            if answer.count == 2 { location = String(answer[1]) }
        }
    }

    /// The JSON fields of a command's output (`edgenode ...`), of a file with a document per line (`file ...`), or of the
    /// response to a request (`GET ...`).
    private func fields(from source: String, of site: ReleasedSite, at url: String) async throws -> Set<
        String
    > {
        let words = source.split(separator: " ").map(String.init)
        let documents: [String]
        switch words[0] {
        case "edgenode":
            let result = try await TestProcess.run(
                NodeProcess.program, Array(words.dropFirst()), environment: site.node.environment)
            documents = [result.output]
        case "file":
            let text = try String(contentsOfFile: "\(site.node.data)/\(words[1])", encoding: .utf8)
            // The last line may still be incomplete.
            documents = Array(text.components(separatedBy: "\n").dropLast())
        default: documents = [try await ReleasedSite.body(url + words[1], method: words[0])]
        }
        return Set(try documents.flatMap { try JSONLeaves(Data($0.utf8)).fields })
    }
}
