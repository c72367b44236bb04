import FleetConfig
import Foundation
import NodeConfig
import Testing

@testable import FleetFeature
@testable import HostingFeature

@Suite("Configuration examples in the documentation")
struct DocumentedConfigurationTests {
    @Test func acceptsEveryDocumentedConfiguration() throws {
        let manual = try FileManager.default.subpathsOfDirectory(atPath: PackagingTests.root + "/docs")
        let names = ["README.md"] + manual.filter { $0.hasSuffix(".md") }.map { "docs/" + $0 }
        let blocks = try names.flatMap { name in
            let page = try String(contentsOfFile: PackagingTests.root + "/" + name, encoding: .utf8)
            return page.components(separatedBy: "```toml\n").dropFirst().compactMap {
                $0.components(separatedBy: "```").first
            }
        }
        #expect(!blocks.isEmpty)
        for block in blocks {
            // A file with the users that its rules speak of.
            let users =
                block.contains("[access]") ? "" : "[access]\ncredentials_file = \"/etc/credentials\"\n"
            #expect(throws: Never.self, "\(block)") {
                try NodeConfiguration.parse(users + block, environment: ["HOME": "/h"], sections: .ofSite)
            }
        }
    }
}
