import Foundation
import Holds
import Testing

@Suite("The owners of pins")
struct HoldLedgerTests {
    private func owners(_ ledger: HoldLedger, stored: [String]) -> [String] {
        ledger.holds(stored: stored).merged().map { "\($0.pin): \($0.owner)" }
    }

    @Test(arguments: [
        (HoldOwner.keep, "[keep]"), (.rollout("till"), "rollout till"),
        (.publishedRollout("till"), "published rollout till"),
        (.vulnerabilityDatabase, "vulnerability database"),
        (.site, "a rollout or [keep]"), (.warmList("base images"), "[[warm]] base images"),
        (.warmCommand, "warm --pin"), (.operator, "an operator"), (.unknown("mirror"), "mirror"),
    ])
    func storedTextsStayTheSame(owner: HoldOwner, text: String) {
        #expect(owner.description == text)
        #expect(HoldOwner(text) == owner)
    }

    @Test func readsTheLedgerOfEarlierReleases() throws {
        let text = #"{"owners":{"rollout till":["a","b"],"[keep]":["b"]},"created":["b"]}"#
        let ledger = try JSONDecoder().decode(HoldLedger.self, from: Data(text.utf8))
        #expect(
            owners(ledger, stored: ["a", "b"]) == [
                "a: an operator", "a: rollout till", "b: [keep]", "b: rollout till",
            ])
    }

    @Test func earlierReleasesTakeWarmedPinsForAnOperators() throws {
        struct Released: Decodable {
            var owners: [String: Set<String>]
            var created: Set<String>
        }
        var ledger = HoldLedger()
        ledger.set(["a"], for: .keep, missing: ["a"])
        ledger.attribute(["b"], to: .warmList("base"))
        let released = try JSONDecoder().decode(Released.self, from: JSONEncoder().encode(ledger))
        #expect(released.owners == ["[keep]": ["a"]] && released.created == ["a"])
    }

    @Test func aPinEndsWithItsLastOwner() {
        var ledger = HoldLedger()
        ledger.set(["a"], for: .keep, missing: ["a"])
        ledger.set(["a"], for: .rollout("till"), missing: [])
        ledger.addOperatorPin("a")
        ledger.set([], for: .keep, missing: [])
        ledger.removeOperatorPins(["a"])
        #expect(ledger.unused.isEmpty && owners(ledger, stored: ["a"]) == ["a: rollout till"])
        ledger.set([], for: .rollout("till"), missing: [])
        #expect(ledger.unused == ["a"] && ledger.needsRelease(of: .keep))
        ledger.forgetUnused()
        #expect(ledger == HoldLedger())
    }

    @Test func warmedPinsAccumulateUntilTheyAreUnpinned() {
        var ledger = HoldLedger()
        ledger.attribute(["a"], to: .warmList("base"))
        ledger.attribute(["b"], to: .warmList("base"))
        ledger.attribute(["c"], to: .keep)
        #expect(
            owners(ledger, stored: ["a", "b", "c"]) == [
                "a: [[warm]] base", "b: [[warm]] base", "c: an operator",
            ])
        ledger.removeOperatorPins(["a"])
        ledger.forgetUnused()
        #expect(owners(ledger, stored: ["a", "b"]) == ["a: an operator", "b: [[warm]] base"])
    }

    @Test func messagesNameEachOwnerOnce() {
        let sites = (1...5).map { Hold("a", label: "a rollout or [keep] on shop-\($0)", local: false) }
        let others = [
            Hold("a", label: "published rollout till on hq", local: false), Hold("b", by: .operator),
        ]
        let holders = Holder.all(of: sites + others)
        #expect(
            holders.map(\.name) == [
                "an operator", "published rollout till on hq",
                "a rollout or [keep] on shop-1, shop-2, shop-3 and 2 more",
            ])
        #expect(holders.map { $0.remedy.contains("edgenode unpin 'b'") } == [true, false, false])
        #expect(holders.map { $0.remedy.contains("--forget hq --yes") } == [false, true, false])
    }
}
