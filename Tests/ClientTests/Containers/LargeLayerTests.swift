import Foundation
import Testing

extension ContainerTests {
    // The 10 GiB of a soak run take seven minutes of CPU time, beside three other suites.
    @Suite("a large layer", .timeLimit(.minutes(60)))
    struct LargeLayers {
        private struct Manifest: Decodable {
            struct Layer: Decodable { var digest: String }
            var layers: [Layer]
        }

        /// The path of the only layer of synthetic/large.
        private static func layer(_ site: RegistrySite) async throws -> String {
            let manifest = try await site.fetch("/v2/synthetic/large/manifests/latest", seconds: 120)
            try #require(manifest.status == 200, "\(manifest.text)")
            let layers = try JSONDecoder().decode(Manifest.self, from: Data(manifest.body)).layers
            return "/v2/synthetic/large/blobs/" + (try #require(layers.first).digest)
        }

        @Test func rangeReadOfColdLayerFetchesLittleMore() async throws {
            try await withRegistrySite(.init(synthetic: ["large": 1 << 30])) { site in
                let path = try await Self.layer(site)
                for start in [512 << 20, (1 << 30) - (1 << 20), 0] {
                    try await site.upstream.forget()
                    let range = "\(start)-\(start + (1 << 20) - 1)"
                    let answer = try await site.fetch(path, headers: ["Range": "bytes=\(range)"])
                    #expect(answer.status == 206 && answer.body.count == 1 << 20, "\(answer.status)")
                    #expect(answer.headers["content-range"] == "bytes \(range)/\(1 << 30)")
                    let bytes = try await site.upstream.log().reduce(0) { $0 + $1.bytes }
                    // A reader of the beginning may be one of the whole: what is under way when it leaves is wasted.
                    let most = start == 0 ? 16 << 20 : (1 << 20) + 4096
                    #expect(bytes >= 1 << 20 && bytes <= most, "\(range) cost \(bytes) bytes of upstream")
                }
            }
        }

        @Test func streamsLayerInConstantMemory() async throws {
            let size = Project.isSoak ? 10 << 30 : 1 << 30
            try await withRegistrySite(.init(synthetic: ["large": size])) { site in
                let path = try await Self.layer(site)
                let digest = try #require(path.split(separator: ":").last)
                let pid = site.node.processID
                for round in ["cold", "held"] {
                    let script = "curl --silent --fail '\(site.node.url + path)' | sha256sum"
                    let sampler = Task { try await Self.peakAnonymousMemory(of: pid) }
                    defer { sampler.cancel() }
                    let end = try await site.lab.network.run("/bin/sh", ["-c", script], seconds: 1500)
                    #expect(end.code == 0 && end.text.hasPrefix(digest), "\(round): \(end.text)")
                    sampler.cancel()
                    let peak = try await sampler.value
                    #expect(peak < 64 << 20, "\(round): \(peak >> 20) MiB of anonymous memory")
                }
                #expect(try await site.upstream.counts()[path]?.gets == 1)
            }
        }

        /// Samples a process until the task is canceled, and returns the peak in bytes. `VmHWM` would also count the
        /// pages of the program and its libraries, which are most of a debug build's resident memory.
        private static func peakAnonymousMemory(of pid: pid_t) async throws -> Int {
            var peak = 0
            repeat {
                let status = try String(contentsOfFile: "/proc/\(pid)/status", encoding: .utf8)
                let line = try #require(status.split(separator: "\n").first { $0.hasPrefix("RssAnon:") })
                peak = max(peak, try #require(Int(line.filter(\.isNumber))) << 10)
                try? await Task.sleep(for: .milliseconds(20))
            } while !Task.isCancelled
            return peak
        }
    }
}
