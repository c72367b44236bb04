import FleetConfig
import NodeConfig
import Testing

@Suite("Key names of earlier releases")
struct KeyAliasTests {
    private func parse(_ text: String, _ environment: [String: String] = [:]) throws
        -> NodeConfiguration.Parsed
    {
        try NodeConfiguration.parse(
            text, environment: environment.merging(["HOME": "/h"]) { $1 }, sections: .ofSite)
    }

    private func issues(_ text: String, _ environment: [String: String] = [:]) throws -> [ConfigurationIssue]
    {
        try #require(throws: ConfigurationError.self) { try parse(text, environment) }.issues
    }

    /// The start of a table, the old and new names of a key in it, and a value that is not the default.
    static let keys: [(table: String, old: String, new: String, value: String)] = [
        ("[store]", "fold_after", "deduplicate_after", "\"1d\""),
        ("[[access.rule]]\ncontent = \"*\"\nwho = \"anyone\"", "give", "grant", "\"private\""),
        ("[[go.hosted]]\nmodules = \"corp.example/*\"", "copies", "replicas", "3"),
        ("[[registry.hosted]]\nname = \"site\"", "copies", "replicas", "3"),
    ]

    @Test(arguments: keys.indices)
    func aliasesAreEquivalentToNewNames(index: Int) throws {
        let key = Self.keys[index]
        let old = try parse("\(key.table)\n\(key.old) = \(key.value)")
        let new = try parse("\(key.table)\n\(key.new) = \(key.value)")
        #expect(old.configuration == new.configuration)
        #expect(old.configuration != (try? parse(key.table))?.configuration)
        #expect(old.warnings.isEmpty && new.warnings.isEmpty)
        #expect(new.configuration.reloaded(from: old.configuration).1 == ReloadReport())
    }

    @Test(arguments: keys.indices)
    func rejectsAliasTogetherWithNewName(index: Int) throws {
        let key = Self.keys[index]
        let found = try issues("\(key.table)\n\(key.old) = \(key.value)\n\(key.new) = \(key.value)")
        #expect(found.map(\.source) == [.line(key.table.split(separator: "\n").count + 1)])
        #expect(found.first?.message.hasSuffix(".\(key.new), which is also set; remove \(key.old)") == true)
    }

    @Test(arguments: keys.indices)
    func errorsUseKeyNameAsWritten(index: Int) throws {
        let key = Self.keys[index]
        for name in [key.old, key.new] {
            let found = try issues("\(key.table)\n\(name) = true")
            #expect(found.map { $0.key.hasSuffix(".\(name)") } == [true])
        }
    }

    @Test func acceptsLineAsAliasOfBandwidthSection() throws {
        let keys = "\nrate = \"8Mbps\"\nhours = [\"Sun -> 0\"]\n"
        let (old, new) = (try parse("[line]" + keys), try parse("[bandwidth]" + keys))
        #expect(old.configuration.bandwidth.rates.usual == 1_000_000)
        #expect(old.configuration == new.configuration)
        #expect(old.warnings.isEmpty)
        #expect(new.configuration.reloaded(from: old.configuration).1 == ReloadReport())
        #expect(try issues("[line]\nrate = 8\nrat = 0").map(\.key) == ["line.rate", "line.rat"])
        #expect(try issues("[bandwidth]\nrate = 8").map(\.key) == ["bandwidth.rate"])
        let both = try issues("[bandwidth]" + keys + "[line]" + keys)
        #expect(both.map(\.source) == [.line(4)])
        #expect(both.first?.message.hasSuffix("move its keys to [bandwidth] and remove [line]") == true)
    }

    @Test func aliasVariablesOverrideEitherNameInFile() throws {
        let old = try parse(
            "[bandwidth]\nrate = \"1Mbps\"\n[store]\ndeduplicate_after = \"2d\"",
            ["EDGENODE_LINE_RATE": "8Mbps", "EDGENODE_STORE_FOLD_AFTER": "1d"])
        let new = try parse(
            "[line]\nrate = \"1Mbps\"\n[store]\nfold_after = \"2d\"",
            ["EDGENODE_BANDWIDTH_RATE": "8Mbps", "EDGENODE_STORE_DEDUPLICATE_AFTER": "1d"])
        #expect(old.configuration.bandwidth.rates.usual == 1_000_000)
        #expect(old.configuration.store.deduplicateAfter == .seconds(86_400))
        #expect(old.configuration == new.configuration)
        #expect(old.warnings.isEmpty && new.warnings.isEmpty)
        #expect(try issues("", ["EDGENODE_LINE_RATE": "fast"]).map(\.key) == ["line.rate"])
        let both = try issues("", ["EDGENODE_LINE_RATE": "0", "EDGENODE_BANDWIDTH_RATE": "0"])
        #expect(both.map { $0.message.hasSuffix("unset EDGENODE_LINE_RATE") } == [true])
    }

    @Test func suggestsNewNameForMisspelledAlias() throws {
        let found = try issues("[store]\nfold_afer = \"1d\"\n[lien]")
        #expect(
            found.map(\.message) == [
                "unknown key; did you mean \"deduplicate_after\"?",
                "unknown section; did you mean \"bandwidth\"?",
            ])
    }
}
