import ServerTesting
import Testing

@testable import Certificates

struct CertificateAuthorityTests {
    private func authority() throws -> CertificateAuthority {
        try CertificateAuthority(
            key: PrivateKey(),
            permitting: ["corp.example", "app", "172.16.0.0/12"].compactMap(NameConstraint.init))
    }

    @Test(arguments: [
        ("cache.corp.example", true), ("othercorp.example", false), ("app", true), ("shop.app", false),
        ("172.31.255.255", true), ("172.32.0.0", false), ("::1", false),
    ])
    func permitsOnlyNamesWithinItsConstraints(name: String, isPermitted: Bool) throws {
        let host = try #require(HostName(name))
        #expect(try authority().permits(host) == isPermitted)
    }

    @Test(arguments: [
        ("ghcr.io", true), ("a.ghcr.io", false), ("gcr.io", true), ("eu.gcr.io", true),
        ("a.eu.gcr.io", false),
        ("quay.io", false), ("192.0.2.7", true), ("192.0.2.8", false), ("2001:db8::1", false),
    ])
    func permitsOnlyTheListedHosts(name: String, isPermitted: Bool) throws {
        let hosts = ["ghcr.io", "gcr.io", "eu.gcr.io", "192.0.2.7"].compactMap { HostName($0) }
        let host = try #require(HostName(name))
        #expect(
            try CertificateAuthority(key: PrivateKey(), permitting: NameConstraint.only(hosts)).permits(host)
                == isPermitted)
        #expect(
            try !CertificateAuthority(key: PrivateKey(), permitting: NameConstraint.only([])).permits(host))
    }

    @Test func aCertificateIsValidFrom1970UntilItExpiresAndOnlyUnderItsRoot() throws {
        let issuer = try authority()
        let other = try authority()
        let now = Int(FakeTime.seconds)
        let end = now + 86_400
        let certificate = try issuer.issue(
            to: PrivateKey().publicKey, for: [#require(HostName("app"))], until: end)
        for time in [1, end - 1] { try certificate.verify(roots: [issuer.certificate], at: time) }
        #expect(throws: CryptoError.self) { try certificate.verify(roots: [issuer.certificate], at: end + 1) }
        #expect(throws: CryptoError.self) { try certificate.verify(roots: [other.certificate], at: now) }
    }

    @Test func refusesAKeyThatDoesNotMatchItsCertificate() throws {
        let (certificate, key) = (try authority().certificate, try PrivateKey())
        #expect(throws: CryptoError.self) { try CertificateAuthority(certificate, key: key) }
    }

    @Test(arguments: ["", "*.lan", "a..lan", "a,DNS:b", "10.0.0.256", "10.0.0.1\0a"])
    func rejectsAnInvalidHostName(text: String) { #expect(HostName(text) == nil) }
}
