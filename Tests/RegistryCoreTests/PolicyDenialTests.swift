import HTTPFront
import RegistryCore
import Testing

@Suite("Denials by policy")
struct PolicyDenialTests {
    private func isStated(_ error: RegistryError) -> Bool {
        guard case .array(let body) = error.response.body else { return false }
        return PolicyDenial.isStated(in: body)
    }

    @Test func theMarkDecidesWhateverTheMessage() {
        #expect(isStated(.deniedByPolicy("a rule restricts this image")))
        #expect(!isStated(.denied("only signed images are allowed")))
        #expect(!isStated(.unknownEndpoint))
    }

    @Test(arguments: [
        ("only semantic versions are allowed", true),
        ("site/payroll:1 is outside the scope of site oslo", false),
        ("quay.io/a is private, and no access rule grants it to site oslo", false),
        ("quay.io requires credentials for quay.io/a, and this node has none", false),
    ])
    func anEarlierReleaseIsJudgedByItsMessage(message: String, isPolicy: Bool) {
        let body = #"{"errors":[{"code":"DENIED","message":"\#(message)"}]}"#
        #expect(PolicyDenial.isStated(in: Array(body.utf8)) == isPolicy)
    }
}
