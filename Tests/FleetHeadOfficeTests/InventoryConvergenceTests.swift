import Gossip
import NodeTrust
import Support
import Testing

@testable import FleetModel

/// Three head office nodes with wrong clocks change one site, and exchange their inventories in a random order.
struct InventoryConvergenceTests {
    private struct Write {
        let name: String
        let text: String?
        /// The numbers of the writes that its node knew.
        let known: Set<Int>
    }

    private struct Node {
        var index: InventoryIndex
        let isLegacy: Bool
        var known: Set<Int> = []

        var fields: [String: String] {
            var fields = index.fields(of: "id", prefix: "config.").mapKeys { "config." + $0 }
            fields.merge(index.inventory.sites["id"]?.value.fields.mapKeys { "site." + $0 } ?? [:]) { $1 }
            fields.merge(index.inventory[scopeOf: "id"]?.value.fields.mapKeys { "scope." + $0 } ?? [:]) { $1 }
            return fields
        }

        mutating func set(_ name: String, to text: String?, now: Int64) {
            var records = Inventory()
            if name.hasPrefix("site.") {
                records.sites["id"] = index.inventory.sites["id"]?.updated(now: now) {
                    $0.fields[String(name.dropFirst("site.".count))] = text
                }
            } else if name.hasPrefix("scope.") {
                let scope = index.inventory[scopeOf: "id"] ?? Inventory.Entry(SiteScope(), now: now)
                records[scopeOf: "id"] = scope.updated(now: now) {
                    $0.fields[String(name.dropFirst("scope.".count))] = text
                }
            } else {
                records = index.setting(fields: [name: text], of: "id", now: now)
            }
            index.merge(isLegacy ? records : index.entries(saving: records, now: now))
        }

        /// Returns the alarms.
        mutating func pull(from other: Node) -> [String] {
            known.formUnion(other.known)
            guard !isLegacy else {
                var records = Inventory()
                records.sites = other.index.inventory.sites
                index.merge(records)
                return []
            }
            let merge = InventoryMerge(other.index.inventory, into: index)
            index.merge(merge.change)
            return merge.alarms.map(\.description)
        }
    }

    private var nodes: [Node] = []
    private var alarms: [String] = []

    /// Follows `FleetReplicator`, which reads the inventory of release 0.4.0 before and after it sends its own.
    private mutating func pull(_ node: Int, from peer: Int) {
        if nodes[node].isLegacy { pull(peer, from: node) }
        let source = nodes[peer]
        alarms += nodes[node].pull(from: source)
        if nodes[node].isLegacy { pull(peer, from: node) }
    }

    @Test(arguments: 0..<40 as Range<UInt8>, [false, true])
    mutating func everyChangeSurvivesOrIsNamedInAnAlarm(seed: UInt8, hasLegacyNode: Bool) throws {
        var random = GossipRandom(seed: Array(repeating: seed, count: GossipRandom.seedByteCount))
        var initial = Inventory()
        let site = Inventory.Site(name: "shop", created: 0, origin: .added, secret: "", settings: .init())
        initial.sites["id"] = Inventory.Entry(site, now: 1000)
        nodes = (0..<3).map { Node(index: InventoryIndex(initial), isLegacy: hasLegacyNode && $0 == 0) }
        var writes: [Write] = []
        for step in 0..<30 as Range<Int64> {
            let node = Int.random(in: 0..<3, using: &random)
            guard Bool.random(using: &random) else {
                pull(node, from: (node + Int.random(in: 1...2, using: &random)) % 3)
                continue
            }
            let choices = [
                "site.time-zone": "Zone/\(step)", "site.parent": "https://\(step)",
                "site.label.a": "a=\(step)",
                "site.label.b": "b=\(step)", "site.certificate-name.a.test": "yes",
                "scope.allow.oci/a": "yes",
                "scope.mode": step % 2 == 0 ? "all" : "rollouts", "config.key": "\(step)",
            ]
            let names = choices.keys.sorted().filter { !nodes[node].isLegacy || $0.hasPrefix("site.") }
            let name = try #require(names.randomElement(using: &random))
            let text = Int.random(in: 0..<4, using: &random) == 0 ? nil : choices[name]
            guard nodes[node].fields[name] != text else { continue }
            nodes[node].set(name, to: text, now: 1000 + step + .random(in: -500...500, using: &random))
            writes.append(Write(name: name, text: text, known: nodes[node].known))
            nodes[node].known.insert(writes.count - 1)
        }
        for _ in 0..<3 {
            for node in 0..<3 { for peer in 0..<3 where peer != node { pull(node, from: peer) } }
        }

        #expect(nodes[1].index.inventory == nodes[2].index.inventory)
        #expect(nodes[0].index.inventory.sites == nodes[1].index.inventory.sites)
        let fields = nodes[1].fields
        for (number, write) in writes.enumerated() where fields[write.name] != write.text {
            let others = writes.enumerated().filter { $0.element.name == write.name && $0.offset != number }
            if others.contains(where: { $0.element.known.contains(number) }) { continue }
            let lost = write.text.map { "\(QuotedText($0))" } ?? "unset"
            let losses = alarms.flatMap { $0.split(separator: ";") }.filter {
                $0.contains(write.name + " is")
            }
            let isNamed = losses.contains { $0.split(separator: ", and ").last?.contains(lost) == true }
            // A node of release 0.4.0 that changes a value and changes it back leaves no trace of either change.
            let isUntraceable = hasLegacyNode && (write.text == nil || write.text == "yes")
            #expect(isNamed || isUntraceable, "\(write.name) = \(lost) is lost: \(alarms)")
            #expect(
                hasLegacyNode || others.contains { !write.known.contains($0.offset) },
                "nothing was concurrent")
        }
    }
}

extension [String: String] {
    fileprivate func mapKeys(_ transform: (String) -> String) -> Self {
        Dictionary(uniqueKeysWithValues: map { (transform($0), $1) })
    }
}
