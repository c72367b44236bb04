import Foundation
import Testing

@testable import NodeTestSupport

/// Runs the package's own script, with programs that stand in for systemd's and write down what they are told.
@Suite("Upgrading the package while the service runs", .serialized)
struct UpgradeTests {
    let folder: TemporaryDirectory
    private var configuration: String { folder.path + "/cluster.toml" }

    init() throws {
        folder = try TemporaryDirectory()
        for name in ["bin", "system", "data"] {
            try FileManager.default.createDirectory(
                atPath: "\(folder.path)/\(name)", withIntermediateDirectories: false)
        }
        _ = try folder.write("EDGENODE_LOG_LEVEL=$LEVEL\n", to: "environment")
        _ = try folder.write("#!/bin/sh\n", to: "bin/systemd-sysusers", mode: 0o700)
        _ = try folder.write(
            """
            #!/bin/sh
            echo "$*" >>"\(folder.path)/calls"
            case "$*" in
            *=User*|*=Group*) echo edgenode ;;
            *=SupplementaryGroups*) echo "ssl-cert adm" ;;
            *=EnvironmentFiles*) echo "\(folder.path)/environment (ignore_errors=no)" ;;
            *=Environment*) echo "EDGENODE_STORE_CAPACITY=$CAPACITY" ;;
            *=ExecStart*) echo "{ path=/usr/bin/edgenode ; argv[]=\(NodeProcess.program) run --config \
            \(configuration) ; ignore_errors=no ; start_time=[n/a] ; pid=0 }" ;;
            try-restart*) exit "${RESTART:-0}" ;;
            esac
            """, to: "bin/systemctl", mode: 0o700)
        _ = try folder.write(
            """
            #!/bin/sh
            echo "systemd-run $*" >>"\(folder.path)/calls"
            for word; do
                case $word in
                --property=Environment=*) export "${word#--property=Environment=}" ;;
                --property=EnvironmentFile=*) . "${word#--property=EnvironmentFile=}"; export EDGENODE_LOG_LEVEL ;;
                --property=StandardOutput=file:*) exec >"${word#*file:}" 2>&1 ;;
                --setenv=*) export "${word#--setenv=}" ;;
                --*) ;;
                *) break ;;
                esac
                shift
            done
            exec "$@"
            """, to: "bin/systemd-run", mode: 0o700)
    }

    /// What the script says when version 0.0.9 is followed by this one, and what it did.
    private func upgrade(
        _ settings: String, _ environment: [String: String] = [:]
    ) async throws -> (result: TestProcess.Result, calls: String) {
        _ = try folder.write(settings, to: "cluster.toml")
        let script = try String(
            contentsOfFile: PackagingTests.root + "/packaging/maintain.sh", encoding: .utf8
        ).replacingOccurrences(of: "/run/systemd/system", with: folder.path + "/system")
            .replacingOccurrences(of: "/run/edgenode", with: folder.path + "/edgenode")
            .replacingOccurrences(of: "/usr/local", with: folder.path + "/local")
            .replacingOccurrences(of: "/var/lib/edgenode", with: folder.path + "/data")
            .replacingOccurrences(of: "/etc/edgenode", with: folder.path)
        let standard = ["PATH": folder.path + "/bin:/usr/bin:/bin", "CAPACITY": "1GiB", "LEVEL": "info"]
        let result = try await TestProcess.run(
            "/bin/sh", [try folder.write(script, to: "maintain"), "after-upgrade", "0.0.9"],
            environment: standard.merging(environment) { $1 })
        return (result, try folder.read("calls"))
    }

    @Test func restartsServiceWhenConfigurationIsValid() async throws {
        let (result, calls) = try await upgrade("[store]\nlow_water = 0.5\n")
        #expect(result.status == 0 && result.errors.isEmpty, "\(result.errors)")
        #expect(calls.hasSuffix("try-restart edgenode.service\n"))
        #expect(
            calls.contains(
                "--property=User=edgenode --property=Group=edgenode --property=SupplementaryGroups=ssl-cert adm"
            ))
        #expect(calls.contains(" config check --config \(configuration)\n"))
    }

    @Test(arguments: [
        (
            "[store]\ncapasity = 1\n", [:] as [String: String],
            "cluster.toml:2: store.capasity: unknown key"
        ),
        ("", ["CAPACITY": "much"], "EDGENODE_STORE_CAPACITY in the environment"),
        ("", ["LEVEL": "loud"], "EDGENODE_LOG_LEVEL in the environment"),
    ])
    func keepsOldServiceWhenNewVersionCannotStart(
        settings: String, environment: [String: String], reason: String
    ) async throws {
        let (result, calls) = try await upgrade(settings, environment)
        #expect(result.status == 0, "dpkg would call the package half-configured")
        #expect(!calls.contains("restart"))
        for words in [reason, "version 0.0.9 is still running", "systemctl restart edgenode"] {
            #expect(result.errors.contains(words), "\(result.errors)")
        }
    }

    @Test func explainsFailedServiceRestart() async throws {
        let (result, _) = try await upgrade("", ["RESTART": "1"])
        #expect(result.status == 0)
        #expect(result.errors.contains("journalctl -u edgenode"), "\(result.errors)")
    }
}
