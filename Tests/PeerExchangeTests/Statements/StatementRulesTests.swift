import Foundation
import Gossip
import PeerExchange
import Support
import Testing

import struct ChunkStore.Reference
import enum ChunkStore.Visibility

/// Who is believed about a name that may change.
@Suite("Statement trust rules") struct StatementRulesTests {
    private let members: [ClusterCredentials]
    private let now = TrustedClock.build.addingTimeInterval(1_000_000)

    init() throws {
        let root = try TestRoot()
        members = try (0..<6).map { _ in try root.credentials() }
    }

    /// A member's word that the name stood for a content, so many seconds ago.
    private func says(
        _ member: Int, _ content: UInt8, ago: TimeInterval, _ access: Visibility = .public
    ) throws -> SignedStatement {
        let time = now.addingTimeInterval(-ago)
        return SignedStatement(
            Reference(
                name: try ReferenceName("oci/registry.example/app:1"), digest: Digest(.sha256, of: [content]),
                size: 1, learned: time, checked: time, origin: .upstream("upstream"), access: access),
            credentials: members[member])
    }

    private struct Answer: Equatable {
        let statement: SignedStatement
        let signers: Set<NodeID>

        init(_ statement: SignedStatement, _ signers: [NodeID]) {
            (self.statement, self.signers) = (statement, Set(signers))
        }
    }

    /// Applies the rules to statements of release 0.5.0, which carry only a date.
    private func verdict(
        _ statements: [SignedStatement], resolvers: [Int] = [], over own: NameObservation?, wall: Int64
    ) -> Answer? {
        let statements = statements.sorted { $0.signer.description < $1.signer.description }
        let dated = statements.map { statement in
            StatementRules.Statement(
                NameStatement(datedOnly: statement.reference).observation,
                isTrusted: resolvers.contains { members[$0].id == statement.signer }, isNeighbor: true,
                isSecondHand: false)
        }
        return StatementRules.verdict(dated, over: own, wall: wall).map { verdict in
            let supporters = verdict.supporters.map { statements[$0] }
            return Answer(supporters[0], supporters.map(\.signer))
        }
    }

    private func verdict(
        _ statements: [SignedStatement], resolvers: [Int] = [], heldAgo: TimeInterval? = nil
    ) -> Answer? {
        let own = heldAgo.map { NameObservation(AnswerID(rawValue: 9), datedOnly: wall - Int64($0 * 1000)) }
        return verdict(statements, resolvers: resolvers, over: own, wall: wall)
    }

    private var wall: Int64 { Int64(now.seconds) * 1000 }

    private func signers(_ numbers: Int...) -> [NodeID] { numbers.map { members[$0].id } }

    @Test func queriesNameHoldersRegardlessOfProximity() {
        let all = signers(0, 1, 2, 3, 4, 5)
        func asked(_ holders: [NodeID], _ limit: Int) -> [NodeID] {
            PeerNetwork.asked(holders: holders, nearest: all, atMost: limit)
        }
        #expect(asked(signers(4, 5), 3) == signers(4, 5, 0))
        #expect(asked([], 3) == signers(0, 1, 2))
        #expect(asked(signers(1, 2, 3), 2) == signers(1, 2))
        #expect(asked(signers(1), 64) == signers(1, 0, 2, 3, 4, 5))
    }

    @Test func requiresTwoAgreeingMembersAndUsesOlderTimestamp() throws {
        let (first, second, third) = (
            try says(0, 1, ago: 10), try says(1, 1, ago: 30), try says(2, 1, ago: 20)
        )
        #expect(verdict([]) == nil)
        #expect(verdict([first]) == nil)
        #expect(verdict([first, second]) == Answer(second, signers(0, 1)))
        // Of three the second newest: the newest alone may say what it likes of the time.
        #expect(verdict([second, first, third]) == Answer(third, signers(0, 2, 1)))
    }

    @Test func trustsSingleResolverAndUsesItsTimestamp() throws {
        let (resolver, other) = (try says(0, 1, ago: 50), try says(1, 2, ago: 10))
        #expect(verdict([resolver, other]) == nil)
        #expect(
            verdict([resolver, other], resolvers: [0]) == Answer(resolver, signers(0)))
        #expect(
            verdict([resolver, other], resolvers: [0, 1]) == Answer(other, signers(1)))
        let same = try says(2, 1, ago: 5)
        #expect(
            verdict([resolver, same], resolvers: [0]) == Answer(resolver, signers(2, 0)))
    }

    @Test(
        arguments: [
            (.trustedInZone, true, 49, true), (.trustedInZone, false, 1, false),
            (.untrustedInZone, true, 1, false),
            ([], false, 1, false), (.resolver, true, 2, true), ([], true, 1, true), ([], true, 2, false),
            ([.untrustedInZone, .resolver], false, 0, true),
        ] as [(Roles, Bool, Int, Bool)])
    func trustsByCertificateAndZone(roles: Roles, isNeighbor: Bool, count: Int, isTrusted: Bool) {
        #expect(StatementTrust.trusts(roles, isNeighbor: isNeighbor, neighborCount: count) == isTrusted)
    }

    @Test func newestTrustedStatementWins() throws {
        let old = [try says(0, 1, ago: 100), try says(1, 1, ago: 110)]
        let alone = try says(2, 2, ago: 10)
        #expect(verdict(old + [alone]) == Answer(old[1], signers(0, 1)))
        let agrees = try says(3, 2, ago: 105)
        #expect(verdict(old + [alone, agrees]) == Answer(agrees, signers(2, 3)))
        #expect(verdict(old + [try says(4, 3, ago: 105)], resolvers: [4])?.signers == Set(signers(4)))
        #expect(verdict(old + [try says(4, 3, ago: 115)], resolvers: [4])?.signers == Set(signers(0, 1)))
    }

    @Test func singleMemberCannotReviveStaleStatement() throws {
        let new = [try says(0, 2, ago: 100), try says(1, 2, ago: 110)]
        let (outdated, liar) = (try says(3, 1, ago: 9_000), try says(2, 1, ago: 1))
        #expect(verdict(new + [outdated, liar]) == Answer(new[1], signers(0, 1)))
        #expect(verdict([outdated, liar]) == Answer(outdated, signers(2, 3)))
    }

    @Test func olderStatementsDoNotRollBackCachedResult() throws {
        let two = [try says(0, 1, ago: 10), try says(1, 1, ago: 30)]
        #expect(verdict(two, heldAgo: 31) != nil)
        #expect(verdict(two, heldAgo: 30) == nil)
        #expect(verdict(two, heldAgo: 5) == nil)
        #expect(verdict(two, resolvers: [0], heldAgo: 30) == Answer(two[0], signers(0, 1)))
    }

    @Test func dateAloneNeverReplacesOwnUpstreamResult() throws {
        let two = [try says(0, 1, ago: 10), try says(1, 1, ago: 30)]
        let own = NameRecord(AnswerID(rawValue: 9), checked: wall - 86_400_000, isSecondHand: false)
            .observation(at: ClockReading(boot: 1, uptime: 0, wall: wall, running: 0))
        #expect(verdict(two, resolvers: [0, 1], over: own, wall: wall) == nil)
    }

    @Test func acceptsOnlyMembersOwnStatementForRequestedName() throws {
        let statement = try says(0, 1, ago: 10)
        func read(
            _ bytes: [UInt8], by member: Int = 0, about name: String = "oci/registry.example/app:1",
            in cluster: ClusterID? = nil
        ) throws -> SignedStatement? {
            SignedStatement(
                bytes, by: members[member].id, about: try ReferenceName(name),
                in: cluster ?? members[0].cluster)
        }
        #expect(try read(statement.encoded) == statement)
        #expect(try read(statement.encoded, by: 1) == nil)
        #expect(try read(statement.encoded, about: "oci/registry.example/app:2") == nil)
        #expect(try read(statement.encoded, in: try TestRoot().credentials().cluster) == nil)
        #expect(try read(statement.encoded.dropLast()) == nil)
        for index in statement.encoded.indices {
            var changed = statement.encoded
            changed[index] ^= 1
            #expect(try read(changed) == nil, "byte \(index)")
        }
    }

    @Test func statementDatedMoreThanFiveMinutesAheadIsTheLastResort() throws {
        let (honest, ahead) = (try says(0, 1, ago: 0), try says(2, 2, ago: -301))
        #expect(verdict([honest, ahead], resolvers: [0, 2])?.statement == honest)
        #expect(verdict([ahead], resolvers: [2], heldAgo: 1000) == nil)
        #expect(verdict([try says(2, 2, ago: -300)], resolvers: [2], heldAgo: 1000) != nil)
        #expect(verdict([ahead], resolvers: [2])?.statement == ahead)
        // One member's time alone moves nothing forward.
        #expect(verdict([honest, try says(1, 1, ago: -200)])?.statement == honest)
    }

    @Test func nodeWithoutClockTakesNewestStatement() throws {
        let two = [try says(0, 1, ago: 10), try says(1, 2, ago: 30)]
        #expect(verdict(two, resolvers: [0, 1], over: nil, wall: 5000)?.statement == two[0])
    }

    @Test(arguments: 0..<30)
    func resultDoesNotDependOnReplyOrder(seed: Int) throws {
        var rng = GossipRandom(seed: [UInt8](repeating: UInt8(seed), count: 32))
        var statements: [SignedStatement] = []
        for member in members.indices {
            let content = UInt8.random(in: 0..<3, using: &rng)
            statements.append(
                try says(member, content, ago: TimeInterval(Int.random(in: 0..<3, using: &rng))))
        }
        let resolvers = [Int.random(in: 0..<20, using: &rng)].filter(members.indices.contains)
        let expected = verdict(statements, resolvers: resolvers)
        for _ in 0..<10 {
            #expect(
                verdict(statements.shuffled(using: &rng), resolvers: resolvers) == expected, "seed \(seed)")
        }
        guard let expected else { return }
        #expect(expected.signers.contains(expected.statement.signer), "seed \(seed)")
        #expect(
            expected.signers.count >= 2 || Set(resolvers.map { members[$0].id }) == expected.signers,
            "seed \(seed)")
    }
}
