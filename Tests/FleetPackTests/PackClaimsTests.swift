import Support
import Testing

@testable import FleetPack

struct PackClaimsTests {
    private let subject = PackClaims.Subject(rollout: "till", listID: 1, kind: .files)

    @Test func theNeighborsStatesDecide() {
        let cases: [([PackClaims.State?], [PackClaims.State?], PackClaims.Decision)] = [
            ([], [], .fetch),
            ([.idle], [.idle], .fetch),
            ([.claimed], [.claimed], .withdraw),
            ([.idle], [.claimed], .wait),
            ([.claimed], [.done], .pull),
            ([nil], [.idle], .pull),
        ]
        for (earlier, later, decision) in cases {
            #expect(PackClaims.Decision(earlier: earlier, later: later) == decision, "\(earlier), \(later)")
        }
    }

    @Test func aStateBelongsToOneListAndKind() {
        let claims = PackClaims()
        claims.set(.done, for: subject)
        #expect(claims.state(of: subject) == .done)
        #expect(claims.state(of: .init(rollout: "till", listID: 2, kind: .files)) == .idle)
        #expect(claims.state(of: .init(rollout: "till", listID: 1, kind: .images)) == .idle)
    }

    @Test func oneOfSeveralNodesThatStartTogetherFetches() async throws {
        let nodes = (0..<5).map { _ in PackClaims() }
        let fetchers = try await withThrowingTaskGroup(of: Bool.self) { group in
            for (index, node) in nodes.enumerated() {
                group.addTask {
                    let hasClaim = try await node.claim(subject, clock: ContinuousClock()) {
                        await Task.yield()
                        let states: [PackClaims.State?] = nodes.map { $0.state(of: subject) }
                        return (Array(states[..<index]), Array(states[(index + 1)...]))
                    }
                    await Task.yield()
                    if hasClaim { node.set(.done, for: subject) }
                    return hasClaim
                }
            }
            return try await group.reduce(0) { $0 + ($1 ? 1 : 0) }
        }
        #expect(fetchers == 1)
        #expect(!nodes.contains { $0.state(of: subject) == .claimed })
    }
}
