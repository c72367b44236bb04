import Problems
import Testing

@testable import ContainerdConfig

struct K0sSettingsTests {
    private static let hosts = "/etc/k0s/containerd.d/certs.d"
    private static let old = """
        version = 2
        [plugins."io.containerd.grpc.v1.cri".registry]
        config_path = "\(hosts)"
        """
    private static let unversioned = """
        [plugins."io.containerd.cri.v1.images".registry]
        config_path = "\(hosts)"
        """
    private static let new = "version = 3\n" + unversioned

    /// Returns the problems of a k0s with the given minor version and one drop-in file.
    private func problems(minor: Int, name: String, text: String) throws -> [Problem] {
        let dropIn = "/etc/k0s/containerd.d/" + name
        let generated =
            minor < 36
            ? "version = 2\nimports = [\"/run/k0s/containerd-cri.toml\"]"
            : "version = 3\nimports = [\"/etc/k0s/containerd.d/*.toml\"]"
        let config = try DaemonConfig(
            path: "/etc/k0s/containerd.toml",
            read: { Array(($0 == dropIn ? text : "# k0s_managed=true\n" + generated).utf8) },
            expand: { $0 == "/etc/k0s/containerd.d/*.toml" ? [dropIn] : [] })
        return [config.problem(using: Self.hosts)].compactMap(\.self) + (config.k0s?.conversions ?? [])
    }

    @Test(arguments: [
        (35, "own.toml", old, [String]()),
        (35, "edgenode.toml", old, ["containerd_drop_in_outdated"]),
        (35, "edgenode.toml", new, ["containerd_drop_in_ignored"]),
        (36, "edgenode.toml", new, []),
        (36, "own.toml", unversioned, []),
        (36, "own.toml", "version = 2\n" + unversioned, ["containerd_drop_in_outdated"]),
        (36, "own.toml", old, ["containerd_drop_in_missing", "containerd_drop_in_outdated"]),
    ])
    func eachVersionAcceptsOnlyItsFormat(minor: Int, name: String, text: String, codes: [String]) throws {
        let found = try problems(minor: minor, name: name, text: text)
        #expect(found.map(\.code) == codes)
        #expect(found.allSatisfy { $0.subject == "/etc/k0s/containerd.d/" + name })
    }

    @Test(arguments: [(35, old), (36, new)])
    func remedyHasTheLinesOfTheVersion(minor: Int, lines: String) throws {
        let problem = try #require(try problems(minor: minor, name: "other.toml", text: "").first)
        #expect(problem.subject == "/etc/k0s/containerd.d/registry.toml")
        for line in lines.split(separator: "\n") {
            #expect(problem.remedy.split(separator: "`").contains(line))
        }
    }
}
