import FleetModel
import Support

/// Parses the input as the state of another node of the site.
func checkNeighborState(_ input: [UInt8]) {
    guard let state = try? NeighborState(parsing: input) else { return }
    precondition(state.rollouts.count <= NeighborState.rolloutLimit)
    for standing in state.rollouts.values.compactMap(\.standing) {
        // A merge adds 1 to these times.
        precondition((standing.ended + [standing.order]).allSatisfy { $0.time < .max })
    }
    let encoded = (try? JSONCoding.encode(state)) ?? []
    precondition((try? JSONCoding.decode(NeighborState.self, from: encoded)) == state)
}

/// Parses the input as the records that a head office keeps of its sites.
func checkReleaseLedger(_ input: [UInt8]) {
    guard let ledger = try? ReleaseLedger(parsing: ReleaseLedger().encoded + input) else { return }
    precondition((try? ReleaseLedger(parsing: ledger.encoded)) == ledger)
    var merged = ledger
    merged.merge(ledger)
    precondition((try? ReleaseLedger(parsing: merged.encoded)) == merged)
}
