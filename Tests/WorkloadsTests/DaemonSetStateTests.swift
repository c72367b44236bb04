import Testing

@testable import Workloads

@Suite struct DaemonSetStateTests {
    /// Each event is its type, followed by the finalizers if the object has a deletion timestamp.
    @Test(arguments: [
        ([], DaemonSetState.present),
        (["ADDED", "MODIFIED"], .present),
        (["ADDED", "DELETED"], .deleted),
        (["ADDED", "MODIFIED foregroundDeletion"], .deleted),
        (["ADDED", "DELETED", "ADDED"], .present),
        (["ADDED", "MODIFIED orphan", "DELETED"], .orphaned),
        (["ADDED", "MODIFIED orphan other", "MODIFIED other", "DELETED"], .orphaned),
        (["ADDED", "MODIFIED foregroundDeletion", "MODIFIED orphan", "DELETED"], .orphaned),
        (["ADDED orphan", "DELETED"], .orphaned),
        (["ADDED", "MODIFIED orphan", "DELETED", "ADDED", "DELETED"], .deleted),
    ])
    func onlyADeletionWithThePodsCounts(events: [String], expected: DaemonSetState) {
        let state = events.reduce(DaemonSetState.present) { state, text in
            let words = text.split(separator: " ").map(String.init)
            let metadata = DaemonSetState.Event.Metadata(
                deletionTimestamp: words.count > 1 ? "2026-01-01T00:00:00Z" : nil,
                finalizers: Array(words.dropFirst()))
            return state.applying(.init(type: words[0], object: .init(metadata: metadata)))
        }
        #expect(state == expected)
    }
}
