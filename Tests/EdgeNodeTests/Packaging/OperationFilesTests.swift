import Foundation
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeRuntime
@testable import NodeTestSupport

/// The files for Kubernetes, Prometheus and Grafana, judged by the schemas and programs of those.
@Suite(
    "The files for Kubernetes, Prometheus and Grafana", .serialized,
    .enabled(
        if: FileManager.default.fileExists(atPath: PackagingTests.root + "/.cache/checkers/.stamp"),
        "needs the schemas and promtool that make test downloads"))
struct OperationFilesTests {
    private static let checkers = PackagingTests.root + "/.cache/checkers"
    private static let helm = checkers + "/bin/helm"

    private func run(_ program: String, _ arguments: String...) async throws -> TestProcess.Result {
        // The python3 for which the schemas were fetched is the one on the path.
        let environment = ProcessInfo.processInfo.environment.merging([
            "HELM": Self.helm, "PYTHONPATH": Self.checkers + "/python", "PYTHONDONTWRITEBYTECODE": "1",
        ]) { $1 }
        return try await TestProcess.run(program, arguments, environment: environment)
    }

    private func file(_ name: String) -> String { PackagingTests.root + "/packaging/" + name }

    private func validate(_ manifest: String) async throws {
        let result = try await run(
            "/usr/bin/env", "python3", "-m", "kubernetes_validate", "--strict", "--quiet", manifest)
        #expect(result.status == 0, "\(result.output)\(result.errors)")
    }

    @Test func kubernetesManifestIsValidAndNamesCurrentRelease() async throws {
        try await validate(file("kubernetes/edgenode.yaml"))
        let text = try String(contentsOfFile: file("kubernetes/edgenode.yaml"), encoding: .utf8)
        let release = Version.text.split(separator: "+")[0]
        #expect(text.contains(" image: localhost/edgenode:\(release)\n"))
    }

    @Test(
        .enabled(
            if: access(helm, X_OK) == 0,
            "needs helm: install micromamba (https://mamba.readthedocs.io) and run make test-system"
        ))
    func chartRendersDefaultAndFullyConfiguredManifests() async throws {
        let lint = try await run(Self.helm, "lint", "--strict", file("kubernetes/chart"))
        #expect(lint.status == 0, "\(lint.output)\(lint.errors)")
        let plain = try await run("/bin/bash", file("kubernetes/render.sh"))
        let kept = try String(contentsOfFile: file("kubernetes/edgenode.yaml"), encoding: .utf8)
        #expect(plain.output == kept, "write what packaging/kubernetes/render.sh prints into edgenode.yaml")

        let folder = try TemporaryDirectory()
        let all = try await run(
            Self.helm, "template", "other", file("kubernetes/chart"), "--set", "secret=logins", "--set",
            "imagePullSecrets[0].name=hub", "--set", "port=80", "--set", "scheme=HTTPS")
        #expect(all.status == 0, "\(all.errors)")
        #expect(all.output.contains("secretName: logins") && all.output.contains("targetPort: 80}"))
        try await validate(try folder.write(all.output, to: "all.yaml"))
    }

    @Test func alertRulesAreValidAndFire() async throws {
        let rules = file("monitoring/alerts")
        for words in [["check", "rules", rules + ".yaml"], ["test", "rules", rules + ".test.yaml"]] {
            let result = try await run(Self.checkers + "/bin/promtool", words[0], words[1], words[2])
            #expect(result.status == 0, "\(result.output)\(result.errors)")
        }
    }

    @Test func dashboardSchemaAndQueriesAreValid() async throws {
        let folder = try TemporaryDirectory()
        let queries = folder.path + "/queries.json"
        let read = try await run(
            "/usr/bin/env", "python3", PackagingTests.root + "/scripts/check_dashboard.py",
            file("monitoring/grafana.json"), queries)
        #expect(read.status == 0, "\(read.errors)")
        let result = try await run(Self.checkers + "/bin/promtool", "check", "rules", queries)
        #expect(result.status == 0, "\(result.output)\(result.errors)")
    }
}
