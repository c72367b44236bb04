import Support
import Testing

@Suite("Registry error bodies")
struct RegistryErrorBodyTests {
    @Test func toleratesEntriesOfAnyShape() throws {
        let text = #"{"errors":[{"code":"DENIED","message":"no"},{"code":404,"message":"gone"},"text"]}"#
        let errors = try #require(RegistryErrorBody.decode(Array(text.utf8))).errors
        #expect(errors.map(\.code) == ["DENIED", nil, nil])
        #expect(errors.map(\.message) == ["no", "gone", nil])
    }

    @Test(arguments: ["", "<html>", "{}", #"{"errors":"none"}"#])
    func rejectsBodyWithoutErrorList(text: String) {
        #expect(RegistryErrorBody.decode(Array(text.utf8)) == nil)
    }
}
