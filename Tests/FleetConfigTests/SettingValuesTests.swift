import FleetConfig
import NodeConfig
import Testing

@Suite("The values that an operator writes for sites")
struct SettingValuesTests {
    @Test(arguments: [
        ("bandwidth.rate=8 Mbit/s", #"bandwidth.rate = "8 Mbit/s""#),
        (#"line.rate = "8 Mbit/s""#, #"bandwidth.rate = "8 Mbit/s""#),
        ("store.fold_after=1h", #"store.deduplicate_after = "1h""#),
        ("bandwidth.metered=true", "bandwidth.metered = true"),
        ("limits.connections=100", "limits.connections = 100"),
        ("upstream.proxy=", #"upstream.proxy = """#),
        ("fleet.platforms=linux/amd64, linux/arm64", #"fleet.platforms = ["linux/amd64", "linux/arm64"]"#),
        ("fleet.platforms=[linux/amd64]", #"fleet.platforms = ["linux/amd64"]"#),
        ("fleet.platforms=", "fleet.platforms = []"),
        ("bandwidth.hours=['Sat,Sun -> 0']", #"bandwidth.hours = ["Sat,Sun -> 0"]"#),
        (#"store.max_unused={'go/*'="7d"}"#, #"store.max_unused = {"go/*" = "7d"}"#),
        (#"policy=[{tag="a", action="deny"}]"#, #"policy = [{action = "deny", tag = "a"}]"#),
    ])
    func readsAnAssignment(text: String, expected: String) throws {
        let (key, value) = try SettingValues.parse(assignment: text)
        #expect("\(key) = \(value)" == expected)
        #expect(try SettingValues.parse(document: expected) == [key: value])
    }

    @Test(arguments: [
        ("store.capacity", "KEY=VALUE"), ("=1", "unknown key"), ("store=1", "is a table"),
        ("stor.capacity=1", #"did you mean "store.capacity""#), ("metered=true", #""bandwidth.metered""#),
        ("store.qqqqqqqqqq=1", "use one of store."), ("access.rule.who=a", "set all of access.rule"),
        ("policy.tag=a", "set all of policy"), ("policy=[{tag=a}]", "not valid TOML"),
        ("log.level='a'\nb=1", "more than one value"), ("limits.connections=2027-01-01", "in quotes"),
    ])
    func refusesAnAssignment(text: String, reason: String) {
        let issue = #expect(throws: ConfigurationIssue.self) { try SettingValues.parse(assignment: text) }
        #expect(issue?.description.contains(reason) == true)
    }

    @Test func anArrayOfTablesIsOneValue() throws {
        let text = "[[access.rule]]\nwho = 'a'\n[[access.rule]]\nwho = 'b'\n[log]\n"
        #expect(try SettingValues.parse(document: text) == ["access.rule": #"[{who = "a"}, {who = "b"}]"#])
    }

    @Test func refusesAKeyUnderTwoNames() {
        let issue = #expect(throws: ConfigurationIssue.self) {
            try SettingValues.parse(document: "line.rate = 0\nbandwidth.rate = 0")
        }
        #expect(issue?.source == .line(2))
    }
}
