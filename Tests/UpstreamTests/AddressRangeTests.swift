import Testing

@testable import Upstream

struct AddressRangeTests {
    @Test(arguments: [
        ("127.0.0.1", false), ("127.8.0.1", false), ("::1", false), ("::ffff:127.0.0.1", false),
        ("0.0.0.0", false),
        ("::", false), ("169.254.7.7", false), ("fe80::1", false), ("10.0.0.1", true), ("fd00::1", true),
        ("8.8.8.8", true),
    ])
    func theNetworkExcludesWhatIsLocalToTheNode(text: String, isIncluded: Bool) throws {
        let address = try #require(NetworkAddress(text))
        #expect(AddressRange.network.contains(address) == isIncluded)
        #expect(AddressRange.public.contains(address) == (text == "8.8.8.8"))
        #expect(AddressRange.any.contains(address))
    }
}
