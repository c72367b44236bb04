import Access
import HTTPFront
import OCIClient
import Testing

@testable import ProxyFront

@Suite("Credentials in tunnels")
struct TunnelCredentialsTests {
    private static let form = "service=edgenode&scope=repository%3Aa%3Apush%2Cpull+b&username=u&password=p+w"

    private let sessions = SessionTokenIssuer()
    private let tokenRequest = Request(target: "/v2/token")

    private func opened(_ login: DeferredLogin, at registry: String) -> TunnelCredentials {
        let token = TunnelCredentials.seal(login, registry: "quay.io", sessions: sessions)
        let request = Request(target: "/v2/", headers: ["Authorization": "Bearer \(token)"])
        return TunnelCredentials(of: request, registry: registry, sessions: sessions)
    }

    @Test func aTokenRevealsItsLoginOnlyToItsRegistry() throws {
        let login = try #require(TunnelCredentials.login(in: Self.form, of: tokenRequest))
        #expect(login.scopes == ["repository:a:push,pull", "b"])
        #expect(opened(login, at: "quay.io").authorization == "Basic dTpwIHc=")
        #expect(opened(login, at: "quay.io").isForPush)
        #expect(opened(login, at: "ghcr.io").isEdgenodeToken)
        #expect(opened(login, at: "ghcr.io").anonymous == .header(nil))
    }

    @Test func anotherServiceIsTheRegistrys() {
        #expect(TunnelCredentials.login(in: "service=gcr.io", of: tokenRequest) == nil)
    }

    @Test func everyDamagedFormSurvivesSealing() {
        let form = Array(Self.form.utf8)
        for position in form.indices {
            for byte in Array("%&=+ \n\0".utf8) + [0xff] {
                var damaged = form
                damaged[position] = byte
                let text = String(decoding: damaged, as: UTF8.self)
                guard let login = TunnelCredentials.login(in: text, of: tokenRequest) else { continue }
                #expect(opened(login, at: "quay.io") == .deferred(login), "\(text)")
            }
        }
    }
}
