import Testing

@testable import DeltaTransfer

@Suite struct EncoderQueueTests {
    private let now = ContinuousClock.now

    private func demand(
        _ requester: DeltaRequester = .authenticated, isUrgent: Bool = false, seconds: Int = 30
    )
        -> EncoderQueue.Demand
    {
        EncoderQueue.Demand(requester: requester, isUrgent: isUrgent, expiry: now + .seconds(seconds))
    }

    private func start(_ queue: inout EncoderQueue) -> [String] {
        var keys: [String] = []
        while let key = queue.startNext() { keys.append(key) }
        return keys
    }

    @Test func anonymousClientsTakeTurnsAtOneEncoder() {
        var queue = EncoderQueue()
        for key in ["a1", "a2", "a3", "b1"] {
            _ = queue.admit(key, isSmall: false, demand(.anonymous(address: String(key.prefix(1)))))
        }
        #expect(start(&queue) == ["a1"])
        queue.finish("a1")
        #expect(start(&queue) == ["b1"])
        _ = queue.admit("a3", isSmall: false, demand())
        #expect(start(&queue) == ["a3"])
        _ = queue.admit("a2", isSmall: false, demand())
        #expect(start(&queue) == [])
    }

    @Test func anonymousClientsCannotFillTheQueue() {
        var queue = EncoderQueue()
        let requesters =
            ["a", "b", "c", "d"].map { DeltaRequester.anonymous(address: $0) } + [.authenticated]
        let admitted = requesters.map { requester in
            (0..<100).count { queue.admit("\(requester) \($0)", isSmall: false, demand(requester)) }
        }
        #expect(admitted == [16, 16, 8, 0, 100])
    }

    @Test func aFullQueueStillTakesUrgentAndLocalWork() {
        var queue = EncoderQueue()
        let admitted = (0...EncoderQueue.limit).count { queue.admit("\($0)", isSmall: false, demand()) }
        #expect(admitted == EncoderQueue.limit)
        let others = [
            queue.admit("0", isSmall: false, demand()),
            queue.admit("urgent", isSmall: false, demand(isUrgent: true)),
            queue.admit("local", isSmall: false, EncoderQueue.Demand()),
        ]
        #expect(others == [true, true, true])
        // The head start does not overtake a delta that has waited for a whole queue.
        #expect(start(&queue) == ["0", "urgent"])
    }

    @Test func clientsAndSmallLayersDoNotWaitForTheBacklog() {
        var queue = EncoderQueue()
        for key in ["1", "2", "3", "4", "5"] { _ = queue.admit(key, isSmall: false, demand()) }
        #expect(start(&queue) == ["1", "2"])
        _ = queue.admit("small", isSmall: true, demand())
        _ = queue.admit("5", isSmall: false, demand(isUrgent: true))
        #expect(start(&queue) == ["small"])
        queue.finish("1")
        queue.finish("2")
        #expect(start(&queue) == ["5", "3"])
    }

    @Test func dropsOnlyWaitingWorkThatNobodyAsksFor() {
        var queue = EncoderQueue()
        for key in ["1", "2", "gone", "renewed"] { _ = queue.admit(key, isSmall: false, demand()) }
        #expect(start(&queue) == ["1", "2"])
        _ = queue.admit("renewed", isSmall: false, demand(seconds: 60))
        _ = queue.admit("local", isSmall: false, EncoderQueue.Demand())
        let dropped = queue.dropAbandoned(at: now + .seconds(30))
        #expect(dropped == ["gone"])
        #expect(queue.isRequested("1", at: now) && !queue.isRequested("1", at: now + .seconds(30)))
    }
}
