import Foundation
import Testing

/// The image that `make image` makes, run as docs/install.md and the manifests for Kubernetes do.
extension ContainerTests {
    @Suite("the node's own image", .timeLimit(.minutes(5)))
    struct NodeImage {
        private let lab: ContainerLab
        /// The folder of the host that holds the node's data.
        private let data = "/run/edgenode"

        init() throws { lab = try #require(ContainerLab.current) }

        private func podman(_ words: String...) async throws -> (code: Int32, text: String) {
            try await lab.run("podman", words, seconds: 60)
        }

        /// What `find` gives once it gives something; there is no event to wait for.
        private func until<Found>(_ what: String, _ find: () async throws -> Found?) async throws -> Found {
            let deadline = Date(timeIntervalSinceNow: 30)
            while true {
                if let found = try await find() { return found }
                try #require(Date() < deadline, "\(what) within 30 s")
                _ = try await blocking { usleep(50_000) }
            }
        }

        private func ctr(_ words: String...) async throws -> (code: Int32, text: String) {
            try await lab.run(
                "ctr", ["--address", lab.containerdSocket, "--namespace", "node"] + words, seconds: 60)
        }

        private func owner(of path: String) async throws -> String {
            try await lab.network.run("/usr/bin/stat", ["--format", "user %u", path]).text
        }

        private func build() async throws -> String {
            let folder = try lab.scratch.folder("image")
            let built = try await blocking {
                let process = try ChildProcess(
                    Project.root + "/packaging/build-image.py",
                    ["--fast", "--binary", Project.node, "--output", folder],
                    environment: ["PATH": "/usr/bin:/bin", "HOME": folder])
                return (code: try process.wait(seconds: 120), text: process.text)
            }
            try #require(built.code == 0, "\(built.text)")
            let names = try FileManager.default.contentsOfDirectory(atPath: folder)
            return folder + "/" + (try #require(names.first { $0.hasSuffix(".tar") }))
        }

        private func untilReady() async throws {
            try await until("the node in the container answers") {
                let answer = try? await lab.fetch("http://127.0.0.1:4890/readyz", seconds: 5)
                return answer?.status == 200 ? () : nil
            }
        }

        @Test func runsUnprivilegedInContainerdAndPodman() async throws {
            let archive = try await build()
            let loaded = try await podman(
                "load", "--signature-policy", lab.folder + "/policy.json", "--input", archive)
            let name = try #require(
                loaded.text.split(whereSeparator: \.isWhitespace).first {
                    $0.hasPrefix("localhost/edgenode:")
                }
                .map { String($0.prefix { $0 != "," }) }, "\(loaded.text)")
            let limits = ["--ulimit", "nofile=1024:1024", "--ulimit", "nproc=1024:1024"]
            let container = ["run", "--network", "host", "--read-only"] + limits

            // As the first container of the pod: a folder of root's becomes the node's.
            _ = try await lab.network.run("/bin/mkdir", [data])
            let given = try await lab.run(
                "podman",
                container + [
                    "--detach", "--user", "0", "--cap-drop", "all", "--cap-add", "chown,dac_read_search",
                    "--volume", "\(data):/var/lib/edgenode", name, "data-folder", "--owner", "65532",
                ], seconds: 60)
            #expect(given.code == 0, "\(given.text)")
            // Without systemd podman takes 20 s to say that a container has ended.
            try await until("the folder is given away") {
                try await owner(of: data) == "user 65532\n" ? () : nil
            }

            let imported = try await ctr("images", "import", archive)
            #expect(imported.code == 0, "\(imported.text)")
            let log = "/run/node.log"
            let started = try await ctr(
                "run", "--detach", "--log-uri", "file://" + log, "--net-host", "--read-only", "--seccomp",
                "--mount", "type=bind,src=\(data),dst=/var/lib/edgenode,options=rbind:rw", name, "node")
            #expect(started.code == 0, "\(started.text)")
            try await untilReady()
            let health = try await ctr(
                "task", "exec", "--exec-id", "health", "node", "edgenode", "status", "--quiet")
            #expect(health.code == 0, "\(health.text)")
            #expect(try await owner(of: data + "/node.key") == "user 65532\n")
            let shell = try await ctr("task", "exec", "--exec-id", "shell", "node", "sh", "-c", "true")
            #expect(shell.code != 0, "there is a shell in the image")
            _ = try await ctr("task", "kill", "--signal", "SIGTERM", "node")
            try await until("the node ends in good order") {
                try await ctr("task", "delete", "node").code == 0 ? () : nil
            }

            // The same data, in podman, which knows the image's own health check.
            let again = try await lab.run(
                "podman",
                container + ["--detach", "--name", "node", "--volume", "\(data):/var/lib/edgenode", name],
                seconds: 60)
            #expect(again.code == 0, "\(again.text)")
            try await untilReady()
            let checked = try await podman("healthcheck", "run", "node")
            #expect(checked.code == 0, "\(checked.text)")
            let stopped = try await podman("stop", "node")
            #expect(stopped.code == 0, "\(stopped.text)")
            let status = try await podman("inspect", "--format", "{{.State.ExitCode}}", "node")
            #expect(status.text == "0\n")
            _ = try await podman("rm", "--volumes", "node")
        }
    }
}
