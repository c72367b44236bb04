import Foundation
import NodeConfig
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeCommands
@testable import NodeRuntime
@testable import NodeTestSupport

@Suite("The package", .serialized)
struct PackagingTests {
    static let root: String = {
        var folder = URL(fileURLWithPath: #filePath)
        while folder.path != "/" {
            folder.deleteLastPathComponent()
            if FileManager.default.fileExists(atPath: folder.path + "/packaging/edgenode.1") { break }
        }
        return folder.path
    }()

    private func text(_ name: String) throws -> String {
        try String(contentsOfFile: Self.root + "/packaging/" + name, encoding: .utf8)
    }

    /// The relative links of the pages below a folder that lead nowhere.
    private func deadLinks(below folder: String) throws -> [String] {
        var dead: [String] = []
        for name in try FileManager.default.subpathsOfDirectory(atPath: folder) where name.hasSuffix(".md") {
            let page = URL(fileURLWithPath: folder + "/" + name)
            let text = try String(contentsOf: page, encoding: .utf8)
            for part in text.components(separatedBy: "](").dropFirst() {
                let link = String(part.prefix { $0 != ")" && $0 != "#" })
                let target = page.deletingLastPathComponent().path + "/" + link
                if !link.contains("://"), !FileManager.default.fileExists(atPath: target) {
                    dead.append("\(name): \(link)")
                }
            }
        }
        return dead
    }

    @Test func manPageIsValidAndListsEveryCommand() async throws {
        let page = try text("edgenode.1").replacingOccurrences(of: "\\-", with: "-")
        for command in programCommands {
            let name = try #require(command.configuration.commandName)
            let isThere = page.split(separator: "\n").contains { line in
                line.hasPrefix(".B")
                    && line.replacingOccurrences(of: "\"", with: "").split(separator: " ").dropFirst().first
                        .map(String.init) == name
            }
            #expect(isThere, "\(name) is not in the man page")
        }
        #expect(page.contains("edgenode \(Version.text.split(separator: "+")[0])"))
    }

    @Test(
        .enabled(
            if: FileManager.default.isExecutableFile(atPath: "/usr/bin/dpkg-shlibdeps"),
            "needs Debian's packaging tools: sudo apt-get install dpkg-dev"))
    func containsAllFilesAndWorkingBinary() async throws {
        let folder = try TemporaryDirectory()
        let built = try await TestProcess.run(
            "/bin/bash",
            [
                Self.root + "/packaging/build-deb.sh", "--binary", NodeProcess.program, "--output",
                folder.path, "--fast", "--local",
            ],
            environment: ["PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": folder.path])
        #expect(built.status == 0, "\(built.errors)")
        let package = built.output.trimmingCharacters(in: .newlines)
        #expect(package.hasSuffix(".deb"))

        let control = try await TestProcess.run("/usr/bin/dpkg-deb", ["--info", package]).output
        #expect(control.contains("Version: \(Version.text)\n"))
        for library in [
            "libsodium23", "liblz4-1", "libsqlite3-0", "libisal2", "libzstd1", "libpsl5", "libc6",
            "ca-certificates",
        ] {
            #expect(control.contains(library), "\(library) is no dependency")
        }
        let tree = folder.path + "/tree"
        #expect(try await TestProcess.run("/usr/bin/dpkg-deb", ["-x", package, tree]).status == 0)
        for file in [
            "usr/bin/edgenode", "usr/lib/systemd/system/edgenode.service", "usr/lib/sysusers.d/edgenode.conf",
            "usr/lib/systemd/system/edgenode-run@.service", "usr/lib/edgenode/upgrade",
            "usr/lib/systemd/system/edgenode-proxy.socket", "usr/lib/systemd/system/edgenode-clients.path",
            "usr/share/edgenode/cluster.toml", "usr/share/man/man1/edgenode.1.gz",
            "usr/share/bash-completion/completions/edgenode", "usr/share/zsh/vendor-completions/_edgenode",
            "usr/share/fish/vendor_completions.d/edgenode.fish",
            "usr/share/doc/edgenode/docs/install.md",
            "usr/share/doc/edgenode/copyright", "usr/share/doc/edgenode/THIRD-PARTY-NOTICES.md",
        ] { #expect(FileManager.default.fileExists(atPath: tree + "/" + file), "\(file) is missing") }
        #expect(try deadLinks(below: tree + "/usr/share/doc/edgenode") == [])

        // Any table could be pasted into it, and dpkg has nothing to ask about.
        let configuration = try String(
            contentsOfFile: tree + "/usr/share/edgenode/cluster.toml", encoding: .utf8)
        #expect(configuration.split(separator: "\n").allSatisfy { $0.hasPrefix("#") })
        #expect(!FileManager.default.fileExists(atPath: tree + "/etc"))

        let version = try await TestProcess.run(tree + "/usr/bin/edgenode", ["version"])
        #expect(version.output == "edgenode \(Version.text)\n", "\(version.errors)")
    }

    @Test func noticesListEveryLinkedSwiftPackage() throws {
        let notices = try String(contentsOfFile: Self.root + "/THIRD-PARTY-NOTICES.md", encoding: .utf8)
        let words = Set(notices.split(whereSeparator: { $0.isWhitespace || $0 == "," }).map(String.init))
        let objects = try String(
            contentsOfFile: NodeProcess.program + ".product/Objects.LinkFileList", encoding: .utf8)
        let directories = objects.components(separatedBy: "/").filter { $0.hasSuffix(".build") }
        let modules = Set(directories.map { String($0.dropLast(".build".count)) })
        let checkouts = Self.root + "/.build/checkouts"
        let linked = try FileManager.default.contentsOfDirectory(atPath: checkouts).filter { name in
            try !modules.isDisjoint(
                with: FileManager.default.contentsOfDirectory(atPath: "\(checkouts)/\(name)/Sources"))
        }
        #expect(linked.contains("swift-nio"))
        for name in linked { #expect(words.contains(name), "THIRD-PARTY-NOTICES.md does not name \(name)") }
    }

    @Test func unitUsesPackagedBinaryUserAndConfiguration() async throws {
        let unit = try text("edgenode.service").split(separator: "\n")
        #expect(unit.contains("ExecStart=/usr/bin/edgenode run --config /etc/edgenode/cluster.toml"))
        #expect(unit.contains("User=edgenode"))
        #expect(try text("edgenode.sysusers").hasPrefix("u edgenode "))
        #expect(
            try text("maintain.sh").contains(
                "install -d -m 0700 -o edgenode -g edgenode /var/lib/edgenode"))
        for hardening in [
            "NoNewPrivileges=yes", "ProtectSystem=strict", "ProtectHome=yes",
            "CapabilityBoundingSet=CAP_NET_BIND_SERVICE",
            "SystemCallFilter=@system-service", "MemoryDenyWriteExecute=yes", "RestrictNamespaces=yes",
        ] { #expect(unit.contains(Substring(hardening)), "\(hardening) is missing") }
    }
}
