import Foundation
import HTTPFront
import ServerTesting
import Testing

@testable import GoGit
@testable import StatusReport
@testable import StatusUI

@Suite("The status page")
struct StatusPageTests {
    /// Everything that the page can show, with names as long and as odd as users make them.
    private static var full: StatusPage {
        let long = String(repeating: "registry.corp.example/team/", count: 5) + "<i>app</i>"
        var status = StatusTests.healthy
        status.name = "edge-\"oslo\""
        status.alarms = ["2030-01-31T12:00:00.000Z the disk is <b>nearly</b> full; give it more room"]
        status.store.diskFreeBytes = 70 << 30
        status.peers = (1...3).map {
            NodeStatus.Peer(
                node: "edgenode-ed25519:\(String(repeating: "k", count: 43))", zone: "oslo",
                state: "alive", address: "[2001:db8:0:0:0:0:0:\($0)]:4891", roundTripMilliseconds: 1.23,
                badDataCount: 1, lastBadData: "<u>other bytes</u>", name: "edge-\($0)")
        }
        status.registries = [.init(name: long, isAsked: true, rateLimit: 100, rateLimitRemaining: 7)]
        let history = TrafficHistory(path: nil)
        var counted = TrafficSample()
        for step in 0..<600 {
            counted.served += UInt64(step % 70) << 30
            counted.line += UInt64(step % 7) << 27
            (counted.answers, counted.hits) = (UInt64(step) * 10, UInt64(step) * 9)
            (counted.stored, counted.room) = (UInt64(step) << 28, 400 << 30)
            history.add(counted, now: FakeTime.seconds + Int64(step) * 600)
        }
        var cached = ContentOverview()
        cached.largest = (1...5).map {
            ContentItem(
                kind: .image, name: "\(long):\($0)", isWhole: $0 > 1, bytes: 9 << 30,
                lastUsed: FakeTime.date + 300_000, isPrivate: $0 == 2, isPinned: $0 == 3)
        }
        (cached.latest, cached.count) = (cached.largest, 70_000)
        return StatusPage(
            NodeStatusReport(node: status, metrics: Metrics()),
            .init(
                history: history, cached: cached, now: FakeTime.seconds + 600 * 600,
                address: "http://edge:4890")
        )
    }

    @Test func escapesUntrustedText() {
        let html = Self.full.page.html()
        for markup in ["<i>", "<b>", "<u>", "<script", "src="] {
            #expect(!html.contains(markup), "\(markup)")
        }
        for text in [
            "edge-&quot;oslo&quot;", "&lt;i&gt;app&lt;/i&gt;", "curl -fsS http://edge:4890/client-config",
        ] {
            #expect(html.contains(text), "\(text)")
        }
        let search = ContentsPage(words: "\"><script>", cached: nil, now: 0).page.html()
        #expect(search.contains("value=\"&quot;&gt;&lt;script&gt;\"") && !search.contains("<script"))
    }

    @Test(
        arguments: [
            ([true, true], "Ready; upstreams are reachable."),
            ([true, false], "Cannot reach b; serving cached content."),
            ([false, false], "All upstreams are down; serving cached content. Unreachable: a, b."),
            ([], "Ready."),
        ] as [([Bool], String)])
    func showsSiteHealthAndLinkStateFirst(upstreams: [Bool], says: String) {
        var status = StatusTests.healthy
        status.upstreams = zip(["a", "b"], upstreams).map {
            .init(name: $0, url: "https://\($0).example", isHealthy: $1)
        }
        #expect(
            StatusPage(NodeStatusReport(node: status, metrics: Metrics())).page.html().contains(">\(says)<"))
    }

    /// What a browser makes of the page, on a telephone and on a desk.
    private struct Look: Decodable {
        var isDark: Bool
        /// Of the page beyond the window, in pixels.
        var overflow: [Int]
        /// Texts with less than 4.5 times the contrast of what is behind them.
        var faint: [String]
        var texts: Int
    }

    @Test(
        .enabled(
            if: FileManager.default.isExecutableFile(atPath: "/usr/bin/chromium"),
            "needs chromium, which make test-system installs"),
        arguments: [false, true])
    func fitsAllViewportsInBothColorSchemes(isDark: Bool) async throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "page-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let file = folder.appending(path: "page.html")
        let pages = [390, 1280].map {
            "<iframe style=\"border:0;width:\($0)px;height:900px\" srcdoc=\"\(Markup.escaped(Self.full.page.html()))\"></iframe>"
        }
        try (pages.joined() + "<script>\(Self.measure)</script>").write(
            to: file, atomically: true, encoding: .utf8)
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/chromium")
        process.arguments =
            ["--headless", "--no-sandbox", "--disable-gpu", "--no-first-run", "--window-size=1800,1000"]
            + (isDark ? ["--force-dark-mode"] : [])
            + ["--user-data-dir=\(folder.path)/profile", "--dump-dom", "file://\(file.path)"]
        let output = Pipe()
        (process.standardOutput, process.standardError) = (output, FileHandle.nullDevice)
        try process.run()
        let bytes = try output.fileHandleForReading.readToEnd() ?? Data()
        process.waitUntilExit()
        let dom = String(decoding: bytes, as: UTF8.self)
        let json = try #require(
            dom.firstMatch(of: /<title>(\{.*?\})<\/title>/)?.output.1, "\(dom.suffix(500))")
        let look = try JSONDecoder().decode(Look.self, from: Data(json.utf8))
        #expect(look.isDark == isDark && look.texts > 100)
        #expect(look.overflow == [0, 0])
        #expect(look.faint == [])
    }

    private static let measure = """
        addEventListener("load", () => {
          const channels = text => text.match(/[\\d.]+/g).map(c => c * (text.startsWith("color(") ? 255 : 1))
          const light = ([r, g, b]) => [r, g, b].map(c => (c /= 255) <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4)
            .reduce((sum, c, i) => sum + c * [0.2126, 0.7152, 0.0722][i], 0)
          const behind = element => {
            for (; element; element = element.parentElement) {
              const colour = channels(getComputedStyle(element).backgroundColor)
              if (colour.length == 3 || colour[3] > 0) return colour
            }
            return [255, 255, 255]
          }
          const look = {isDark: matchMedia("(prefers-color-scheme: dark)").matches, overflow: [], faint: [], texts: 0}
          for (const frame of document.querySelectorAll("iframe")) {
            const page = frame.contentDocument
            look.overflow.push(Math.max(0, page.documentElement.scrollWidth - frame.clientWidth))
            const texts = page.createTreeWalker(page.body, NodeFilter.SHOW_TEXT)
            while (texts.nextNode()) {
              const element = texts.currentNode.parentElement
              if (!texts.currentNode.data.trim() || element.closest("svg, meter")) continue
              const [a, b] = [channels(getComputedStyle(element).color), behind(element)].map(light)
              look.texts++
              if ((Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05) < 4.5) look.faint.push(texts.currentNode.data.trim().slice(0, 40))
            }
          }
          document.title = JSON.stringify(look).replace(/[<>&]/g, " ")
        })
        """
}
