import FleetHeadOffice
import NodeTestSupport
import Support
import Testing

struct RequestCorpusTests {
    private static let seed: UInt64 = 64

    private func corpus(_ name: String) throws -> [UInt8] {
        let tests = "/" + #filePath.split(separator: "/").dropLast(2).joined(separator: "/")
        return try #require(try StateFile("\(tests)/Corpus/request/\(name)").read())
    }

    @Test(arguments: [
        "settings", "strings", "nested", "draft", "targets", "join", "client-join", "client-profile",
        "client-token",
    ])
    func invariantsHoldForMutations(name: String) throws {
        let original = try corpus(name)
        #expect(try RequestCheck.run(original))
        var (mutator, accepted) = (Mutator(seed: Self.seed), 0)
        for number in 0..<600 {
            let input = mutator.mutated(original)
            #expect(throws: Never.self, "seed \(Self.seed), mutation \(number)") {
                if try RequestCheck.run(input) { accepted += 1 }
            }
        }
        #expect((10..<600).contains(accepted))
    }

    /// The fuzzers cannot link the target that has this request.
    @Test func aMutatedSiteChangeIsRejectedOrBounded() throws {
        let original = Array(
            #"{"action":"set","name":"a","valid_seconds":60,"labels":[\#(String(repeating: #""a=1","#, count: 255))"b=2"]}"#
                .utf8)
        var mutator = Mutator(seed: Self.seed)
        let changes = (0..<300).compactMap { _ in
            try? JSONLimits().decode(
                SiteChange.self, from: mutator.mutated(original), keys: .convertFromSnakeCase)
        }
        #expect(changes.count > 10)
        #expect(changes.allSatisfy { ($0.labels ?? []).count <= JSONLimits.entries }, "seed \(Self.seed)")
    }
}
