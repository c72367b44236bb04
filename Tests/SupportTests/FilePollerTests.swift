import Support
import Testing

@Suite("File poller", .timeLimit(.minutes(5)))
struct FilePollerTests {
    @Test func cancellationEndsOnlyItsOwnWait() async {
        let isReady = Watched(false)
        let waiting = Task { await FilePoller.wait { isReady.value } }
        let cancelled = Task { await FilePoller.wait { false } }
        cancelled.cancel()
        #expect(await cancelled.value == false)
        isReady.update { $0 = true }
        #expect(await waiting.value)
    }
}
