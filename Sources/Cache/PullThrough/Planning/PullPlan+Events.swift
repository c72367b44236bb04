import FetchPlanning
import Support
import Upstream

extension PullPlan {
    package enum Event: Sendable, Equatable {
        /// - Parameters:
        ///   - contiguousEnd: the end of the contiguous prefix that an earlier transfer left.
        ///   - size: the body size that was announced to that transfer.
        case start(contiguousEnd: Int64? = nil, size: Int64? = nil)

        // The outcomes of effects.

        /// Peers have the body or are fetching it.
        case offered(SupplyOffer.Peers)
        /// No peer serves the body, or those that have it are busy. With a lease, peers wait for this node.
        case notOffered(isLeased: Bool, isBusy: Bool = false)
        /// Peers have the body, but a server would deliver it much sooner.
        case passedOver(isLeased: Bool)
        case answered(SupplyOffer.Server)
        /// The server refused the request, or its response was cut short during a comparison.
        case failed(UpstreamFailure)
        /// Whether the response begins with the bytes already received.
        case compared(isSame: Bool)
        /// Whether the readers were admitted. They are not if the disk accepts no writes and the peers cannot send
        /// the body in order.
        case begun(isAdmitted: Bool)
        case dropped
        /// The next neighbor with an unfinished download of the body; nil if none is left.
        case foundPartial(SupplyOffer.Partial?)
        case supplyEnded(Reception.Supply, Reception.Outcome, SinkExtent)
        case trialEnded(SourceID, PeerWatch.TrialResult, Measurements)
        case rangeEnded(Range<Int64>, hasFailed: Bool)
        /// An effect has failed in a way that no other source can make up for, as when the store is damaged.
        case broke

        // Progress.

        /// A supply has appended bytes to the sink.
        case received(SinkExtent)
        /// The piece after the contiguous prefix, part of which came from peers, has arrived up to this offset. It is
        /// withheld until it is complete.
        case heldBack(upTo: Int64)
        /// The request for a range has written the bytes before `end`.
        case rangeReceived(Range<Int64>, end: Int64)
        /// The disk accepts no more writes, and the sink passes the bytes on from now on.
        case storeRefused

        // The surroundings.

        case timerFired(Measurements)
        /// Another node has been granted this node's lease.
        case leaseLost
        /// A holder has become known since the peers were asked, as in the first moments after a start.
        case lateHolder
        /// Too many downloads are parked, and this one is the oldest.
        case displaced

        // The readers.

        case readersChanged(count: Int)
        /// A peer has requested bytes of the body. It has no subscription between two requests.
        case peerAsked
        /// A reader is waiting for a range whose first byte is missing.
        case wantsRange(Range<Int64>)
        /// A reader needs more than ranges, such as a peer that follows the contiguous prefix.
        case wantsAll
    }

    package enum Effect: Sendable, Equatable {
        /// Find peers that have the body or are fetching it; in other zones if the local peers delivered nothing.
        case askPeers(localZoneFailed: Bool = false)
        case ask(SourcePlan.Attempt)
        /// Allocate space for a body of this size, if known, and admit the readers.
        case begin(size: Int64?)
        /// Compare the response with the bytes already received, up to an offset.
        case compare(upTo: Int64)
        /// Discard the partial download left by an earlier transfer.
        case drop
        case findPartial

        /// Prepare the sink for the bytes of an offer, which begin at an offset.
        case receive(SupplyOffer, from: Int64)
        case start(Reception.Supply)
        /// Cancel a supply. It still reports its end.
        case stop(Reception.Supply)
        case steerDelta(DeltaCommand)
        /// Measure a server with this many bytes, and discard them.
        case measure(SourceID, count: Int64, isShared: Bool)
        /// All supplies of the offer have ended, for this reason.
        case close(Reception.Ending)

        case fetchRange(Range<Int64>)
        case stopRange(Range<Int64>)

        case closeSource
        case releaseLease
        /// The ranking prefers a server to holders that have been busy for too long.
        case leaveBusyHolders
        /// Whether the download counts toward `TransferPolicy.parkedAtMost`.
        case setParked(Bool)
        /// Replace the timer.
        case setTimer(Instant?)

        /// The body is complete: verify and commit it.
        case finish(size: Int64)
        case giveUp(End)

        var isGivingUp: Bool { if case .giveUp = self { true } else { false } }
    }

    package enum End: Sendable, Equatable {
        case failed(UpstreamFailure)
        /// The sources failed, and the peers that have the body were busy throughout.
        case busy(UpstreamFailure)
        /// The source's bytes differ from those already received, which end at the given offset.
        case contradicted(by: Int, at: Int64)
        case unwanted
        /// The driver has the error.
        case broken
        /// An event has occurred in a state that does not expect it, which is a bug.
        case unexpected(Event.Kind, state: String)
    }
}

extension PullPlan.Event {
    package enum Kind: Sendable, CaseIterable {
        case start, offered, notOffered, passedOver, answered, failed, compared, begun, dropped, foundPartial
        case supplyEnded, trialEnded, rangeEnded, broke, received, heldBack, rangeReceived, storeRefused
        case timerFired, leaseLost, lateHolder, displaced, readersChanged, peerAsked, wantsRange, wantsAll
    }

    package var kind: Kind {
        switch self {
        case .start: .start
        case .offered: .offered
        case .notOffered: .notOffered
        case .passedOver: .passedOver
        case .answered: .answered
        case .failed: .failed
        case .compared: .compared
        case .begun: .begun
        case .dropped: .dropped
        case .foundPartial: .foundPartial
        case .supplyEnded: .supplyEnded
        case .trialEnded: .trialEnded
        case .rangeEnded: .rangeEnded
        case .broke: .broke
        case .received: .received
        case .heldBack: .heldBack
        case .rangeReceived: .rangeReceived
        case .storeRefused: .storeRefused
        case .timerFired: .timerFired
        case .leaseLost: .leaseLost
        case .lateHolder: .lateHolder
        case .displaced: .displaced
        case .readersChanged: .readersChanged
        case .peerAsked: .peerAsked
        case .wantsRange: .wantsRange
        case .wantsAll: .wantsAll
        }
    }
}
