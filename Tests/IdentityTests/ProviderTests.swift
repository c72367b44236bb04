import Access
import FeatureSettings
import Testing

@testable import Identity

struct ProviderTests {
    var provider = Provider()

    init() { (provider.name, provider.audiences, provider.clientID) = ("corp", ["cache"], "cli") }

    private func claims(_ text: String) throws -> Claims { try #require(Claims(parsing: Array(text.utf8))) }

    private func accepts(_ text: String, at now: Double = 0) throws -> Bool {
        let claims = try claims(text)
        return (try? provider.expiry(of: claims, now: now)) != nil
    }

    @Test func toleratesLessThanAMinuteOfClockSkew() throws {
        let accepted = try [940, 941, 2059, 2060].filter {
            try accepts(#"{"aud":"cache","nbf":1000,"exp":2000}"#, at: $0)
        }
        #expect(accepted == [941, 2059])
    }

    @Test func rejectsATokenWithoutExpiry() throws { #expect(try !accepts(#"{"aud":"cache"}"#)) }

    @Test func rejectsATokenOfAnotherApplication() throws {
        #expect(try accepts(#"{"aud":"cli","azp":"cli","exp":9}"#))
        #expect(try !accepts(#"{"aud":"cli","azp":"wiki","exp":9}"#))
        #expect(try !accepts(#"{"aud":"wiki","exp":9}"#))
    }

    @Test func turnsGroupsAndNestedClaimsIntoLabels() throws {
        let identity = try provider.identity(
            of: claims(#"{"sub":"job","exp":9,"groups":["ci"],"pod":{"name":"a"}}"#))
        #expect(identity.labels == ["claim:corp/pod.name=a", "claim:corp/sub=job", "group:corp/ci"])
    }

    @Test mutating func anUnverifiedAddressMeetsNoCondition() throws {
        provider.conditions = ["email": ["*@corp.example"]]
        let verified = try claims(#"{"sub":"job","email":"ci@corp.example","email_verified":true}"#)
        let unverified = try claims(#"{"sub":"job","email":"ci@corp.example","email_verified":false}"#)
        #expect(try provider.identity(of: verified).user == "job")
        #expect(throws: AccessDenial.self) { try provider.identity(of: unverified) }
    }

    @Test mutating func aSharedIssuerNeedsAConditionThatNamesOneTenant() {
        provider.issuer = "https://token.actions.githubusercontent.com"
        provider.conditions = ["repository": ["corp*"]]
        #expect(provider.missingTenantClaims != nil)
        provider.conditions = ["repository": ["corp/*"]]
        #expect(provider.missingTenantClaims == nil)
    }
}
