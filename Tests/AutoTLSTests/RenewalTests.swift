import Certificates
import Testing

@testable import AutoTLS

struct RenewalTests {
    @Test(arguments: [
        ("a.lan", 0, false), ("a.lan", 29, false), ("a.lan", 30, true), ("a.lan", -900, false),
        ("b.lan", 0, true), ("b.lan", 1, true), ("b.lan", -1, false), ("b.lan", -900, false),
    ])
    func aCertificateThatEndsSoonerNeverSupersedes(name: String, daysLater: Int, supersedes: Bool) throws {
        let authority = try CertificateAuthority(key: PrivateKey(), permitting: NameConstraint.privateNames)
        let (key, end) = (try PrivateKey().publicKey, 1_900_000_000)
        let (old, new) = (try #require(HostName("a.lan")), try #require(HostName(name)))
        let current = try authority.issue(to: key, for: [old], until: end)
        let next = try authority.issue(to: key, for: [new], until: end + daysLater * 86_400)
        #expect(try next.supersedes(current) == supersedes)
    }
}
