import FleetModel
import Gossip
import Support
import Testing

struct ClientTrustTests {
    private let grant = ClientGrant(issued: 1_000_000, expires: 2_000_000)
    private let authority: ClientAuthority
    private let key: NodeKey
    private let token: ClientToken

    init() throws {
        authority = ClientAuthority(secret: try ClusterSecret.generate())
        key = try NodeKey.generate()
        token = try authority.token(grant, site: "shop", addresses: ["10.0.0.1:4890", "[fd00::1]:443"])
    }

    private func rules(removed: Set<String> = [], tokens: Set<String> = []) -> ClientAdmissionRules {
        ClientAdmissionRules(
            current: authority, revocations: ClientRevocations(removed: removed, tokens: tokens))
    }

    private func refusal(_ rules: ClientAdmissionRules, at now: Int64 = 1_500_000) -> ClientRefusal? {
        let request = ClientJoinRequest(token: token, key: key, name: "till-1")
        do { _ = try rules.admit(request, now: now) } catch { return error }
        return nil
    }

    @Test func aPastedTokenIsFoundAndADamagedOneIsNot() throws {
        let text = token.text
        #expect(
            try ClientToken(parsing: "> echo '\(text.prefix(60))\r\n> \(text.dropFirst(60))' | sudo") == token
        )
        #expect(token.id == grant.id)
        #expect(throws: CommandFailure.self) { try ClientToken(parsing: String(text.dropLast(3))) }
        #expect(throws: CommandFailure.self) { try SiteToken(parsing: text) }
        #expect(PastedToken.redacting("unknown option \(text)") == "unknown option edgenode-client-...")
    }

    @Test func theTimeOfAdmissionIsBoundedOnBothSides() {
        #expect(refusal(rules(), at: 1_999_999) == nil)
        #expect(refusal(rules(), at: 2_000_000) == .expiredToken(expires: 2_000_000, now: 2_000_000))
        #expect(refusal(rules(), at: 913_600) == nil)
        #expect(refusal(rules(), at: 913_599) == .clockBehind(issued: 1_000_000, now: 913_599))
    }

    @Test func revokingATokenEndsItsLoginsOnlyOnRequest() throws {
        let login = ClientLogin(key: key.id, name: "till-1", token: grant.id)
        let text = authority.seal(login)
        #expect(refusal(rules(tokens: ["\(grant.id)"])) == .revokedToken)
        #expect(try rules(tokens: ["\(grant.id)"]).verify(login: text) == login)
        #expect(refusal(rules(removed: ["\(grant.id)"])) == .revokedToken)
        #expect(refusal(rules(removed: ["\(key.id)"])) == .removed(key.id))
        for removed in ["\(grant.id)", "\(key.id)"] {
            #expect(throws: ClientRefusal.removed(key.id)) {
                try rules(removed: [removed]).verify(login: text)
            }
        }
    }

    @Test func aRotationKeepsLoginsForOneGenerationAndEndsTokens() throws {
        let text = authority.seal(ClientLogin(key: key.id, name: "till-1", token: grant.id))
        let second = ClientAuthority(secret: try ClusterSecret.generate())
        let third = ClientAuthority(secret: try ClusterSecret.generate())
        let once = ClientAdmissionRules(
            current: second, previous: authority, revocations: ClientRevocations())
        let twice = ClientAdmissionRules(current: third, previous: second, revocations: ClientRevocations())
        #expect(try once.verify(login: text).key == key.id)
        #expect(refusal(once) == .unknownToken)
        #expect(throws: ClientRefusal.unknownLogin) { try twice.verify(login: text) }
    }

    @Test func noBitOfALoginCanBeChangedAndAGrantIsNoLogin() throws {
        let text = authority.seal(ClientLogin(key: key.id, name: "till-1", token: grant.id))
        let body = String(text.dropFirst(ClientLogin.prefix.count))
        let bytes = try #require(Base64URL.decode(body))
        for bit in 0..<bytes.count * 8 {
            var changed = bytes
            changed[bit / 8] ^= 1 << UInt8(bit % 8)
            #expect(authority.login(from: ClientLogin.prefix + Base64URL.encode(changed)) == nil)
        }
        #expect(authority.grant(from: body) == nil)
        #expect(authority.login(from: ClientLogin.prefix + token.grant) == nil)
    }

    @Test(arguments: ["10.0.0.1:4890", "10.0.0.12:4890", "[fd00::1]:443"])
    func aReportHasTheClientListener(address: String) throws {
        var report = NodeReport(name: "oslo-1", site: SiteIdentity(name: "shop"), interval: .seconds(30))
        report.sections = ReportSections()
        report.origin = ReportOrigin(time: 1, process: 1)
        report.origin?.address = "10.0.0.1:4891"
        #expect(report.clientListener == nil)
        report.clientListener = address
        #expect(
            try SignedReport(parsing: SignedReport(report, key: key).bytes).report.clientListener == address)
    }

    @Test func theReleasedFormatsOpen() throws {
        func read(_ name: String) throws -> [UInt8] {
            let tests = "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
            return try #require(try StateFile("\(tests)/Data/releases/client-trust/\(name)").read())
        }
        let index = InventoryIndex(try Inventory(parsing: try read("inventory.jsonl")))
        let site = try #require(index.site(named: "shop"))
        let released = try ClientAuthority(siteSecret: site.value.value.secret)
        let printed = try ClientToken(parsing: String(decoding: try read("token"), as: UTF8.self))
        let sealed = try #require(released.grant(from: printed.grant))
        #expect(try released.token(sealed, site: "shop", addresses: printed.addresses) == printed)
        #expect(index.clientTokens(ofSite: site.key).map(\.id).contains("\(sealed.id)"))

        let revocations = index.clientRevocations(ofSite: site.key)
        let rules = ClientAdmissionRules(current: released, revocations: revocations)
        let request = try JSONCoding.decode(ClientJoinRequest.self, from: try read("join.json"))
        let profile = try JSONCoding.decode(ClientProfile.self, from: try read("profile.json"))
        #expect(released.seal(try rules.admit(request, now: sealed.issued)) == profile.login)
        #expect(profile.tag == released.tag)
        #expect(revocations.removed.count == 2 && revocations.tokens.count == 1)
        let siteProfile = try JSONCoding.decode(SiteProfile.self, from: try read("site-profile.json"))
        #expect(siteProfile.clientRevocations == revocations)
    }
}
