import Support
import Testing

@testable import MachineClients
@testable import NodeTestSupport

struct ShellProfilesTests {
    private func profiles(_ files: [String: String]) throws -> ShellProfiles {
        let directory = try TemporaryDirectory()
        defer { withExtendedLifetime(directory) {} }
        for (path, text) in files { _ = try directory.write(text, to: String(path.dropFirst())) }
        let machine = Machine(
            try MachineRoot(directory.path), task: .configure, records: SetupRecords(), facts: SetupFacts())
        return ShellProfiles(on: machine, home: "/home/ann")
    }

    @Test(
        arguments: [
            ("export A=one B=two # ours", "one"),
            ("A='one two'; export A", "one two"),
            ("A=one", nil),
            ("set -a\nA=one", "one"),
            ("declare -x A=\"one\"", "one"),
            ("B=one\nexport A=\"${B},$B\"", "one,one"),
            ("export A=$(cat /etc/a)", "computed"),
            ("export A=${A:-one}", "computed"),
            ("export A=one\nunset A", nil),
            ("# export A=one", nil),
            ("export A\nA=one go build", nil),
            ("on() {\n  export A=one\n}", nil),
            ("function on {\n  export A=one\n}\nexport A=two", "two"),
            ("alias on='export A=one'", nil),
            ("cat <<END\nit's\nexport A=one\nEND\nexport A=two", "two"),
            ("if true; then export A=one; fi", "one"),
            ("[ -f ~/more ] && . ~/more", "sourced"),
            (". \"$HOME/.profile\"; export A=one", "one"),
        ] as [(String, String?)])
    func findsExportedValue(script: String, expected: String?) throws {
        let found = try profiles(["/home/ann/.profile": script, "/home/ann/more": "export A=sourced"])["A"]
        #expect(found.map { $0.value ?? "computed" } == expected)
    }

    @Test func laterFilesWinAndConditionsAreUncertain() throws {
        let found = try profiles([
            "/etc/environment": "A=one\nB=a, b\nC=\"c\"", "/etc/profile.d/a.sh": "A=two\ntrue && export D=d",
        ])
        #expect(found.variables == ["A": "two", "B": "a, b", "C": "c"])
        #expect(found["A"]?.path == "/etc/profile.d/a.sh")
        #expect(found["D"]?.isConditional == true)
    }
}
