import Support
import Testing

@Suite struct Base64Tests {
    @Test(arguments: [("", ""), ("a", "YQ=="), ("ab", "YWI="), ("???>>>", "Pz8/Pj4+")])
    func encodesAndDecodesWithPadding(plain: String, encoded: String) {
        #expect(Base64.encode(plain.utf8) == encoded)
        #expect(Base64.decode(encoded) == Array(plain.utf8))
    }

    @Test(arguments: ["YQ", "YQ=", "YR==", "====", "YQ==YQ==", "YQ==\n", "Pz8_", "YWI\0", "AAé"])
    func rejectsNonCanonicalText(text: String) {
        #expect(Base64.decode(text) == nil)
    }
}
