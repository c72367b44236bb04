import PeerExchange

/// How a node treats what others say of names; anything but `none` is a planted bug.
struct NameBug: Sendable {
    typealias Rule =
        @Sendable (_ statements: [StatementRules.Statement], _ own: NameObservation?, _ wall: Int64) ->
        StatementRules.Verdict?

    var rule: Rule = { StatementRules.verdict($0, over: $1, wall: $2) }
    /// Whether what others told is handed on as one's own word.
    var handsOn = false
    /// Whether what others told is written even if upstream has come back while they were asked.
    var overwrites = false

    static let none = NameBug()
}

extension Mutation {
    private init(_ name: String, _ change: (inout NameBug) -> Void) {
        self.init(name)
        change(&names)
    }

    static let names: [Mutation] = [
        Mutation("one member's word is believed") { bug in
            bug.rule = { statements, own, wall in
                var statements = statements
                for index in statements.indices { statements[index].isTrusted = true }
                return StatementRules.verdict(statements, over: own, wall: wall)
            }
        },
        Mutation("older words move a name back") { bug in
            bug.rule = { statements, own, wall in
                StatementRules.verdict(
                    statements, over: own.flatMap { $0.isDatedOnly ? nil : $0 }, wall: wall)
            }
            bug.overwrites = true
        },
        Mutation("the newest of those who agree says when") { bug in
            bug.rule = { statements, own, wall in
                guard var verdict = StatementRules.verdict(statements, over: own, wall: wall) else {
                    return nil
                }
                for supporter in verdict.supporters {
                    verdict.observation.checked = max(
                        verdict.observation.checked, statements[supporter].observation.checked)
                }
                return verdict
            }
        },
        Mutation("what is dated ahead replaces an answer") { bug in
            bug.rule = { statements, own, _ in StatementRules.verdict(statements, over: own, wall: 1 << 52) }
        },
        Mutation("what others told is handed on") { $0.handsOn = true },
        Mutation("what others told is written over upstream's word") { $0.overwrites = true },
    ]
}
