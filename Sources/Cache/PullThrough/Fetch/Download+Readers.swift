import Bandwidth
import ChunkStore
import Support
import Synchronization

/// The readers of a download.
extension Download {
    /// Subscribes a reader. Returns nil if the start of the body is no longer available, or if the download
    /// has failed.
    /// - Parameter name: the name under which the reader requested the body.
    func subscribe(for name: ReferenceName, isPeer: Bool = false) -> Subscription? {
        state.withLock { state in
            guard !state.isClosed, state.relay?.join(state.nextReader, at: 0) ?? true else { return nil }
            return addReader(for: name, isPeer: isPeer, &state)
        }
    }

    /// Subscribes the reader that has started the download.
    func subscribeFirst() -> Subscription {
        state.withLock { addReader(for: request.name, isPeer: false, &$0) }
    }

    private func addReader(for name: ReferenceName, isPeer: Bool, _ state: inout State) -> Subscription {
        let id = state.nextReader
        state.nextReader += 1
        state.readers[id] = .some(nil)
        if !Flow.isPrefetch { state.clients.insert(id) }
        if !Flow.isPrefetch, isPeer { state.peers.insert(id) }
        layerDemand.update { [state] in $0 = state.layerDemand }
        flow.priority = state.clients.isEmpty ? .ahead : .client
        if name != request.name, !state.otherNames.contains(name) { state.otherNames.append(name) }
        handle(.readersChanged(count: state.readers.count), &state)
        return Subscription(id: id, download: self)
    }

    /// A reader's subscription to a download. It ends when this object is released.
    package final class Subscription: Sendable {
        let id: UInt64
        let download: Download

        fileprivate init(id: UInt64, download: Download) {
            self.id = id
            self.download = download
        }

        deinit { download.leave(id) }

        /// A function that starts fetching a range if necessary, and returns without waiting for it.
        var bring: @Sendable (Range<Int64>) -> Void {
            { [weak download] range in download?.bring(range) }
        }
    }

    /// Ends a subscription. Later calls have no effect.
    func leave(_ id: UInt64) {
        let relay = state.withLock { state -> Relay? in
            guard state.readers.removeValue(forKey: id) != nil else { return nil }
            state.clients.remove(id)
            state.peers.remove(id)
            layerDemand.update { [state] in $0 = state.layerDemand }
            if state.clients.isEmpty, !state.readers.isEmpty { flow.priority = .ahead }
            handle(.readersChanged(count: state.readers.count), &state)
            return state.relay
        }
        relay?.leave(id)
    }

    func isSubscribed(_ id: UInt64) -> Bool { state.withLock { $0.readers[id] != nil } }

    /// Makes the readers take the bytes from `base` on from memory.
    func openRelay(at base: Int64) -> Relay {
        let (relay, progress) = state.withLock { state in
            let relay = Relay(base: base, readers: state.readers.mapValues { _ in base })
            state.relay = relay
            return (relay, state.progress.take())
        }
        progress?.fulfil(())
        return relay
    }

    /// Ensures that the bytes at the start of `range` will be fetched, and returns without waiting for them.
    /// - Returns: whether a separate range request was started.
    @discardableResult
    func bring(_ range: Range<Int64>) -> Bool {
        guard let ingest else { return false }
        let present = ingest.present
        guard !present.contains(where: { $0.contains(range.lowerBound) }) else { return false }
        // A large part is written to the file before the plan is updated, so a reader that has consumed it is
        // not ahead of the transfer.
        let isNext = range.lowerBound <= ingest.contiguousEnd
        // A separate request would fetch the bytes that a running delta saves.
        if isNext || layer?.isRebuilding == true, !isLazy { return false }
        let cached = present.map(\.lowerBound).first { $0 > range.lowerBound } ?? .max
        return handle(.wantsRange(range.lowerBound..<min(range.upperBound, cached))).contains {
            if case .fetchRange = $0 { true } else { false }
        }
    }

    /// Returns whether the main transfer is paused well before `offset`.
    func isLazy(beyond offset: Int64) -> Bool { state.withLock { $0.plan.isLazy(beyond: offset) } }

    /// Records that a reader is now waiting at `position`. Only transfers from peers use this, to order their
    /// pieces.
    func moved(_ reader: UInt64, to position: Int64) {
        guard coordinator.peers != nil else { return }
        state.withLock { state in
            if state.readers[reader] != nil { state.readers[reader] = position }
        }
    }

    /// The lowest offset at which a reader is waiting; 0 if there is no reader.
    var lowestPosition: Int64 { state.withLock { $0.readers.values.compactMap(\.self).min() ?? 0 } }

    /// Returns the prefix of `range` that is known to belong to the same body as the bytes from `start`, or
    /// nil if no byte is known to yet.
    func confirmedPrefix(_ range: Range<Int64>, readFrom start: Int64) -> Range<Int64>? {
        guard let end = state.withLock({ $0.plan.sureEnd }), start <= end, end < range.upperBound
        else { return range }
        return range.lowerBound < end ? range.lowerBound..<end : nil
    }

    /// Waits for the plan's next event while the byte at `position` is unconfirmed.
    func waitForConfirmation(of position: Int64) async throws {
        guard !state.withLock({ $0.isClosed }) else { return try await settled.value() }
        let progress: OneShot<Void>? = state.withLock { state in
            guard !state.isClosed, state.relay == nil, state.plan.sureEnd ?? .max <= position else {
                return nil
            }
            let progress = state.progress ?? OneShot()
            state.progress = progress
            return progress
        }
        try await progress?.value()
    }
}
