import Support
import Testing

@testable import MachineClients

struct UserPlansTests {
    private let ann = Account(name: "ann", user: 1000, group: 1000, home: "/home/ann")

    /// A file that claims to be the system's.
    private func file(_ path: String) -> String {
        let record = #"{"client": "docker", "written": [], "edits": []}"#
        return """
            {"path": "\(path)", "client": "docker", "isSecret": true, "record": \(record), "change":
             {"wanted": "eA==", "record": \(record), "missingDirectories": ["/etc", "/home", "/home/ann/.config"]}}
            """
    }

    @Test func aReplyDecidesOnlyTheUsersOwnFiles() throws {
        let own = "/home/ann/.config/go/env"
        let paths = ["/etc/cron.d/x", "/home/bob/.config/go/env", "/home/ann/../bob/.profile", own, own]
        let text = """
            {"files": [\(paths.map(file).joined(separator: ","))], "errors": [], "logins": ["a.test:1"],
             "notes": ["a\\u001b[2J\\nchecked: \(String(repeating: "x", count: 5000))"], "hasRootlessDocker": true}
            """
        let job = UserPlanning(
            goal: .go(nil, skeleton: nil), records: [:], facts: SetupFacts(), routes: RouteDecision(),
            mirrorPort: 4898,
            isDryRun: false)
        var users = UserPlans()
        users.accept(try JSONCoding.decode(UserPlanning.Reply.self, from: text.utf8), to: job, from: ann)
        var plan = ClientPlan()
        users.add(to: &plan)

        #expect(plan.userFiles.map(\.path) == [own])
        let accepted = try #require(plan.userFiles.first)
        #expect(
            [accepted.account, accepted.record?.account, accepted.change?.record.account] == [ann, ann, ann])
        #expect(accepted.change?.missingDirectories == ["/home/ann/.config"])
        #expect(users.logins.isEmpty && users.rootlessDockerUser == nil)
        let note = try #require(plan.notes.first)
        #expect(note.utf8.count < 1100 && note.utf8.allSatisfy { $0 >= 0x20 })
    }
}
