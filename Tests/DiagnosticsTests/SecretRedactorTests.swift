import NodeLogging
import Testing

@Suite struct SecretRedactorTests {
    private let redactor = SecretRedactor(secrets: ["correct horse", "horse battery", "the"])

    @Test(arguments: [
        ("sent correct horse battery.", "sent [redacted]."),
        ("at https://ada:p@ss@proxy:3128/a@v1", "at https://[redacted]@proxy:3128/a@v1"),
        ("GET /a?X-Amz-Signature=0f3&b=1 failed", "GET /a?X-Amz-Signature=[redacted]&b=1 failed"),
        ("{\"access_token\": \"a b\"}", "{\"access_token\": \"[redacted]\"}"),
        ("password: hunter2 failed", "password: [redacted] failed"),
        ("password=x1 user=ada", "password=[redacted] user=ada"),
        ("Proxy-Authorization: Digest a=1, b=2", "Proxy-Authorization: [redacted]"),
        ("sent Basic YWRhOngx+/== to a", "sent Basic [redacted]== to a"),
        ("bearer ghp_1234 is invalid", "bearer [redacted] is invalid"),
        ("bad (edgenode_0123456789abcdef0123456789abcdef01234567)", "bad ([redacted])"),
        ("edgenode-site-AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA", "[redacted]"),
        ("id eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhZGEifQ.c2lnbmF0dXJl", "id [redacted]"),
    ])
    func secretsAreRemoved(text: String, expected: String) { #expect(redactor.redact(text) == expected) }

    @Test(arguments: [
        "the token is invalid: see upstream.parent_token_file=/etc/token", "invalid token: it has expired",
        "https://proxy.golang.org:443/golang.org/x/mod/@v/list", "basic authentication failed", "",
        "key=edgenode-ed25519:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA", "größer https://", "token=",
    ])
    func otherTextStays(text: String) { #expect(redactor.redact(text) == text) }
}
