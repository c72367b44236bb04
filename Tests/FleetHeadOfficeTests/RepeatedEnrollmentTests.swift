import FleetModel
import NodeTrust
import Support
import Testing

@testable import FleetHeadOffice

@Suite("Enrollment that is repeated")
struct RepeatedEnrollmentTests {
    private static let secret = String(repeating: "s", count: 32)
    private static let token = SiteToken(url: "https://hq.test", fingerprint: nil, secret: secret)

    @Test func aSuppliedTokenIsRenewedOnlyOnceItHasExpired() throws {
        var office = TestOffice()
        var expiries: [Int64?] = []
        for now: Int64 in [1000, 1059, 1060] {
            office.now = now
            try office.apply(.add, "shop") {
                $0.tokenSecret = Self.secret
                $0.validSeconds = 60
            }
            expiries.append(office.index.inventory.tokens[SiteToken.hash(of: Self.secret)]?.value.expires)
        }
        #expect(expiries == [1060, 1060, 1120])
        #expect(throws: CommandFailure.self) {
            try office.apply(.replace, "shop") { $0.tokenSecret = Self.secret }
        }
    }

    @Test func anEnrolledNodeMayPresentAnExpiredTokenOfItsSite() throws {
        var office = TestOffice()
        try office.enroll("one", try office.apply(.add, "shop"))
        let next = try office.apply(.token, "shop") { $0.validSeconds = 1 }
        let before = office.index.inventory
        office.now += 1
        try office.enroll("one", next)
        #expect(office.index.inventory == before)
    }

    @Test(arguments: [
        ("shop-*", "shop-pi"), ("*-pi", "shop-pi"), ("shop-*-??", "shop-a-no"),
        ("shop-*", "shop-" + String(repeating: "x", count: 58)),
        ("*-pi", String(repeating: "x", count: 60) + "-pi"),
    ])
    func aTakenHostNameGetsASuffix(pattern: String, host: String) throws {
        var office = TestOffice()
        let token = try office.apply(.imaging, pattern)
        // Each device repeats its request. The last one sends its name as the site, as release 0.4.0 does.
        for device in ["a", "a", "b", "b", "c", "c"] {
            let refusal = try office.join(device, token) {
                $0.name = host
                $0.site = device == "c" ? host : nil
            }
            #expect(refusal == nil)
        }
        #expect(office.nodes.count == 3)
        #expect(office.nodes.keys.allSatisfy { $0.count <= 63 && TextPattern(pattern).matches($0) })
    }

    @Test(arguments: [
        ("", "\r\n", ""), ("\u{feff}\u{201c}", "", "\u{201d}"), ("> `", "\n> ", "`\n> Thanks"),
        ("echo ", " ", " | sudo edgenode join -"), ("Run edgenode-site-... as in: ", "=\r\n", "."),
    ])
    func findsAPastedToken(before: String, separator: String, after: String) throws {
        let line = Self.token.text
        for cut in 1..<line.count {
            let pasted = [before, String(line.prefix(cut)), separator, String(line.dropFirst(cut)), after]
                .joined()
            #expect(try SiteToken(parsing: pasted) == Self.token)
        }
        #expect(throws: CommandFailure.self) {
            try SiteToken(parsing: before + String(line.dropLast(2)) + after)
        }
        #expect(PastedToken.redacting("no site '\(line)'") == "no site 'edgenode-site-...'")
    }
}
