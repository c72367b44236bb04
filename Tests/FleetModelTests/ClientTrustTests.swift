import FleetModel
import FoundationEssentials
import Gossip
import NodeTrust
import Support
import Testing

struct ClientTrustTests {
    private let grant = ClientGrant(issued: 1_000_000, expires: 2_000_000)
    private let member: ClientSigner
    /// The secret of a cluster from release 0.6.0.
    private let secret: ClusterSecret
    private let key: NodeKey
    private let token: ClientToken

    init() throws {
        member = ClientSigner(try NodeKey.generate(), for: ClientTag(siteID: "shop"))
        secret = try #require(try ClusterSecret(bytes: [UInt8](repeating: 1, count: 32)))
        key = try NodeKey.generate()
        token = ClientToken(
            site: "shop", addresses: ["10.0.0.1:4890", "[fd00::1]:443"],
            signed: .init(
                SignedGrant(grant, generation: 0, by: member), tag: member.tag, root: key.id,
                known: [MemberKey(member.key.id)]),
            legacy: try LegacyClientAuthority(secret: secret).tokenPart(for: grant))
    }

    private var login: ClientLogin { ClientLogin(key: key.id, name: "till-1", token: grant.id) }

    /// Returns the rules of another member.
    private func rules(
        removed: Set<String> = [], tokens: Set<String> = [], secrets: [ClusterSecret]? = nil,
        invitation: InvitationSerial? = nil
    ) throws -> ClientAdmissionRules {
        let own = ClientSigner(try NodeKey.generate(), for: member.tag)
        var rules = ClientAdmissionRules(
            signer: own, secrets: secrets ?? [secret],
            revocations: ClientRevocations(removed: removed, tokens: tokens))
        rules.accept(
            tokenIssuers: [member.key.id],
            loginSigners: [MemberKey(member.key.id, invitation: invitation), MemberKey(own.key.id)])
        return rules
    }

    private func refusal(_ rules: ClientAdmissionRules, of grant: String? = nil, at now: Int64 = 1_500_000)
        -> ClientRefusal?
    {
        let request = ClientJoinRequest(grant: grant ?? token.grant, key: key, name: "till-1")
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

    @Test func eachPartOfATokenStandsAlone() throws {
        for parts in [(token.signed, nil), (nil, token.legacy)] {
            let single = ClientToken(
                site: "shop", addresses: token.addresses, signed: parts.0, legacy: parts.1)
            #expect(try ClientToken(parsing: single.text) == single)
            #expect(refusal(try rules(), of: single.grant) == nil)
        }
    }

    @Test func theTimeOfAdmissionIsBoundedOnBothSides() throws {
        let rules = try rules()
        #expect(refusal(rules, at: 1_999_999) == nil)
        #expect(refusal(rules, at: 2_000_000) == .expiredToken(expires: 2_000_000, now: 2_000_000))
        #expect(refusal(rules, at: 913_600) == nil)
        #expect(refusal(rules, at: 913_599) == .clockBehind(issued: 1_000_000, now: 913_599))
    }

    @Test func revokingATokenEndsItsLoginsOnlyOnRequest() throws {
        let signed = SignedLogin(login, tokenIssuer: member.key.id, by: member).text
        #expect(refusal(try rules(tokens: ["\(grant.id)"])) == .revokedToken)
        #expect(refusal(try rules(removed: ["\(grant.id)"])) == .revokedToken)
        #expect(refusal(try rules(removed: ["\(key.id)"])) == .removed(key.id))
        for text in [signed, LegacyClientAuthority(secret: secret).seal(login)] {
            #expect(try rules(tokens: ["\(grant.id)"]).verify(login: text).login == login)
            for removed in ["\(grant.id)", "\(key.id)"] {
                #expect(throws: ClientRefusal.removed(key.id)) {
                    try rules(removed: [removed]).verify(login: text)
                }
            }
        }
    }

    @Test func aMembersSignaturesOutlastItsRemovalButNotItsTheftOrALeakedToken() throws {
        let text = SignedLogin(login, tokenIssuer: member.key.id, by: member).text
        let single = InvitationSerial.random()
        let reusable = InvitationSerial.shared(until: Date())
        let retired = try rules(removed: ["\(member.key.id)", "\(single)"], invitation: single)
        #expect(refusal(retired) == nil)
        #expect(try retired.verify(login: text).text == text)

        let cases = [
            (ClientSigner.revocationID(of: member.key.id), single),
            (ClientSigner.revocationID(of: single), single),
            (reusable, reusable),
        ]
        for (entry, invitation) in cases {
            let ended = try rules(removed: ["\(entry)"], invitation: invitation)
            #expect(refusal(ended) == .revokedToken)
            // The second login is from another member, which has accepted the thief's token.
            for text in [text, SignedLogin(login, tokenIssuer: member.key.id, by: ended.signer).text] {
                #expect(throws: ClientRefusal.removed(key.id)) { try ended.verify(login: text) }
            }
        }
    }

    @Test func onlyAMembersSignatureForThisSiteCounts() throws {
        let signers = [
            ClientSigner(key, for: member.tag), ClientSigner(member.key, for: ClientTag(siteID: "other")),
        ]
        for signer in signers {
            #expect(
                refusal(try rules(), of: SignedGrant(grant, generation: 0, by: signer).text) == .unknownToken)
            #expect(throws: ClientRefusal.unknownLogin) {
                try rules().verify(login: SignedLogin(login, tokenIssuer: member.key.id, by: signer).text)
            }
        }
    }

    @Test func theSecretGivesNothingInANewOrSecuredCluster() throws {
        let new = try ClusterSecret.generate()
        let closed = [
            (try rules(secrets: [new]), new),
            (try rules(removed: ["\(LegacyClientAuthority.revocationID)"]), secret),
        ]
        for (rules, secret) in closed {
            let authority = LegacyClientAuthority(secret: secret)
            #expect(refusal(rules) == nil)
            #expect(refusal(rules, of: authority.seal(grant)) == .unknownToken)
            #expect(throws: ClientRefusal.unknownLogin) { try rules.verify(login: authority.seal(login)) }
        }
    }

    @Test func aRotationEndsTokensAndKeepsLegacyLoginsForOneGeneration() throws {
        let legacy = LegacyClientAuthority(secret: secret).seal(login)
        let secrets = [secret, try ClusterSecret.generate(), try ClusterSecret.generate()]
        let once = try rules(secrets: Array(secrets.prefix(2)))
        let twice = try rules(secrets: secrets)
        #expect(try once.verify(login: legacy).login == login)
        #expect(refusal(once) == .unknownToken)
        #expect(refusal(once, of: token.legacy?.grant) == .unknownToken)
        #expect(throws: ClientRefusal.unknownLogin) { try twice.verify(login: legacy) }
        let signed = SignedLogin(login, tokenIssuer: member.key.id, by: member)
        #expect(try twice.verify(login: signed.text) == signed)
    }

    @Test func noBitOfALoginCanBeChangedAndAGrantIsNoLogin() throws {
        let rules = try rules()
        let logins = [
            (
                ClientLogin.prefix, LegacyClientAuthority(secret: secret).seal(login),
                token.legacy?.grant ?? ""
            ),
            (
                SignedLogin.prefix, SignedLogin(login, tokenIssuer: member.key.id, by: member).text,
                token.grant
            ),
        ]
        for (prefix, text, grant) in logins {
            let body = String(text.dropFirst(prefix.count))
            let bytes = try #require(Base64URL.decode(body))
            for bit in 0..<bytes.count * 8 {
                var changed = bytes
                changed[bit / 8] ^= 1 << UInt8(bit % 8)
                #expect((try? rules.verify(login: prefix + Base64URL.encode(changed))) == nil)
            }
            #expect(refusal(rules, of: body) == .unknownToken)
            #expect((try? rules.verify(login: prefix + grant)) == nil)
        }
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
        let released = try #require(index.legacyClientAuthority(ofSite: site.key))
        let printed = try ClientToken(parsing: String(decoding: try read("token"), as: UTF8.self))
        let sealed = try #require(released.grant(from: printed.grant))
        #expect(try released.tokenPart(for: sealed) == printed.legacy)
        #expect(index.clientTokens(ofSite: site.key).map(\.id).contains("\(sealed.id)"))

        let revocations = index.clientRevocations(ofSite: site.key)
        let rules = ClientAdmissionRules(
            signer: member, secrets: [try .ofSite(site.value.value.secret)], revocations: revocations)
        let request = try JSONCoding.decode(ClientJoinRequest.self, from: try read("join.json"))
        let profile = try JSONCoding.decode(ClientProfile.self, from: try read("profile.json"))
        #expect(released.seal(try rules.admit(request, now: sealed.issued).login) == profile.login)
        #expect(profile.tag == released.tag)
        #expect(revocations.removed.count == 2 && revocations.tokens.count == 1)
        let siteProfile = try JSONCoding.decode(SiteProfile.self, from: try read("site-profile.json"))
        #expect(siteProfile.clientRevocations == revocations)
    }
}
