import Gossip
import PullThrough
import Support
import Testing

@Suite struct RejectionBudgetTests {
    private let start = ContinuousClock.now
    private let files = (0..<100).map { Digest(of: [UInt8($0)]) }

    private func member(_ number: UInt8) throws -> NodeID {
        try #require(NodeID(bytes: [UInt8](repeating: number, count: 32)))
    }

    @Test func aMemberCannotMakeTheNodeHashWithoutBound() throws {
        var budget = RejectionBudget()
        let noisy = try member(1)
        for period in 0..<3 {
            let now = start + (RejectionBudget.period + .seconds(1)) * period
            let repeated = (0..<100).count { budget.admits(files[0], from: noisy, now: now + .seconds($0)) }
            let others = files.count { budget.admits($0, from: noisy, now: now + .seconds(100)) }
            #expect(repeated == 1)
            #expect(repeated + others == RejectionBudget.fileLimit)
        }
    }

    @Test func falseReportsDoNotSilenceAnotherMember() throws {
        var budget = RejectionBudget()
        for file in files { _ = budget.admits(file, from: try member(1), now: start) }
        let isAdmitted = budget.admits(files[0], from: try member(2), now: start)
        #expect(isAdmitted)
    }
}
