import Bandwidth
import Support
import Upstream

extension PullPlan {
    package enum Step: Sendable, Equatable {
        /// Find peers that have the body or are fetching it; in other zones if the local peers delivered
        /// nothing.
        case askNodes(localZoneFailed: Bool = false)
        /// Fetch the bytes that the peers have, in any order unless they are relayed.
        case fetchFromNodes
        case ask(SourcePlan.Attempt)
        /// Allocate space for a body of this size, if known, and admit the readers.
        case begin(size: Int64?)
        /// Compare the response with the bytes already received, up to an offset.
        case compare(upTo: Int64)
        /// Read the next bytes of the response. They belong at the start of the range and must not exceed its
        /// end.
        case read(Range<Int64>)
        /// Stop writing to disk and relay the body through memory from this offset.
        case switchToRelay(from: Int64)
        /// Discard the partial download left by an earlier transfer.
        case drop
        case wait(Duration)
        /// The peers that have the body are busy: release the lease so that others can fetch it, wait, and
        /// ask again.
        case waitForSlot(Duration)
        /// Close the source, and wait at most this long until a reader subscribes or needs more.
        case waitForDemand(Duration)
        /// The body is complete: verify it.
        case finish(size: Int64)
        case giveUp(End)
    }

    package enum End: Sendable, Equatable {
        case failed(UpstreamFailure)
        /// The sources failed, and the peers that have the body were busy throughout.
        case busy(UpstreamFailure)
        /// The source's bytes differ from those already received, which end at the given offset.
        case contradicted(by: Int, at: Int64)
        case unwanted
    }

    package enum Event: Sendable, Equatable {
        /// - Parameters:
        ///   - contiguousEnd: the end of the contiguous prefix that an earlier transfer left.
        ///   - size: the body size that was announced to that transfer.
        case start(contiguousEnd: Int64? = nil, size: Int64? = nil)
        /// The step is done, or an awaited reader has arrived.
        case done
        /// No reader arrived in time.
        case timedOut
        /// Peers have the body or are fetching it. With a lease, they are in other zones and the local peers
        /// wait for this node.
        case offered(size: Int64?, digest: Digest?, isLeased: Bool = false)
        /// No peer serves the body, or those that have it are busy. With a lease, peers wait for this node.
        case notOffered(isLeased: Bool, isBusy: Bool = false)
        /// Peers have the body, but a source would deliver it much sooner.
        case passedOver(isLeased: Bool)
        /// A source would deliver the rest much sooner than the peers do, which are in another zone or in this one.
        case outpaced(contiguousEnd: Int64, gained: Bool, areRemote: Bool)
        /// The peers can deliver no more, or are busy. The contiguous prefix ends at `contiguousEnd`.
        case stopped(contiguousEnd: Int64, gained: Bool, isBusy: Bool = false)
        case answered(offset: Int64 = 0, total: Int64? = nil, validator: String? = nil)
        /// The bytes up to `end` were received, and the bytes up to `present` are available without a gap.
        case received(end: Int64, present: Int64 = 0, lostLease: Bool = false)
        /// The response was requested for a gap, and has filled it. The bytes up to `present` are available.
        case filledGap(present: Int64)
        /// The response reached its announced end.
        case ended
        /// The source refused the request, or its response was cut short.
        case failed(UpstreamFailure)
        /// The response differs from the bytes already received.
        case differs
        /// The disk accepts no more writes.
        case refused
        /// The disk accepts no more writes, and the peers can send the bytes after `contiguousEnd` in order.
        case refusedFromNodes(contiguousEnd: Int64)
    }
}
