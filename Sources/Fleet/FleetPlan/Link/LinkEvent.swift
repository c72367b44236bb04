import FleetModel
import Gossip
import Upstream

/// What `LinkPlan` reacts to: a change at the node, or the result of an action.
package enum LinkEvent: Sendable {
    /// Time has passed, or the view may have changed.
    case tick
    case configurationChanged
    /// Report to every uplink without waiting for a change, and fetch rejected lists again.
    case reportRequested
    /// A problem has begun or ended, or the alarms have changed.
    case problemsChanged
    /// A parent's certificate was not trusted, perhaps because its CA was reissued.
    case verificationFailed

    case healthMeasured(NodeReport.Health)
    case uplink(Uplink, UplinkResult)
    case profile(ProfileResult)
    case settings(SettingsResult)
    case neighborsAnswered([NeighborRestart])
    case namesPolled(Upstream)
}

package enum UplinkResult: Sendable {
    case replied(ReportExchange)
    /// The report has failed.
    case failed(UplinkFailure)
    /// - Parameter failed: the uploads that have failed, and whether the head office has refused each for good.
    case listsReturned(failed: [String: Bool])
    case listsFetched(FetchedLists)
    case namesFetched
    /// - Parameter neighbors: the processes that the poll has named.
    case pollEnded(Poll.Ending, neighbors: [UInt32])
}

/// A report and its reply.
package struct ReportExchange: Sendable {
    let report: NodeReport
    let reply: SyncReply
    let namesInUse: Set<String>?
    let settingsDigest: UInt64
    let start: ContinuousClock.Instant
    /// The client nodes that the report has vouched for.
    package var clientNodes: [NodeID: ClientNodeState] = [:]

    /// - Parameters:
    ///   - namesInUse: the current names, even if the report leaves them out.
    ///   - settingsDigest: identifies the head office's settings under which the report was sent.
    ///   - start: when the node began to write the report.
    package init(
        _ report: NodeReport, reply: SyncReply, namesInUse: Set<String>?, settingsDigest: UInt64,
        start: ContinuousClock.Instant
    ) {
        self.report = report
        self.reply = reply
        self.namesInUse = namesInUse
        self.settingsDigest = settingsDigest
        self.start = start
    }
}

/// Why a request to an uplink has failed, with the error's text.
package enum UplinkFailure: Sendable, Equatable {
    /// There was no response, or the uplink or a proxy has failed.
    case unreachable(String)
    /// The response of a release without reports, and also of an ingress without a backend.
    case unknownPath(String)
    case unauthorized(String)
    case forbidden(String)
    /// Any other refusal, or a response that is no reply.
    case invalid(String)

    var reason: String {
        switch self {
        case .unreachable(let reason), .unknownPath(let reason), .unauthorized(let reason),
            .forbidden(let reason), .invalid(let reason):
            reason
        }
    }
}

package struct FetchedLists: Sendable {
    package var accepted: [String] = []
    package var rejected: [String: ListRejection] = [:]
    /// The lists that got a response which an ingress without a backend would send too.
    package var refused: [String: ListRejection] = [:]
    /// Why some lists were not fetched.
    package var failure: UplinkFailure?
    /// The registries and private modules in the site's rollouts afterwards. Most revisions do not change them.
    package var rolledOutNames: Set<String> = []

    package init() {}
}

package enum ProfileResult: Sendable, Equatable {
    /// There was nothing to save.
    case unchanged
    /// The saved profile has this hash, and differs from the active one at most in its receipt. The hash is nil if the
    /// profile was discarded, because the node has joined again.
    case saved(hash: [UInt8]?)
    case needsReload
    case applied
    case failed(String)
}

package enum SettingsResult: Sendable, Equatable {
    case succeeded
    /// Nothing was applied, because these keys are read only at startup.
    case needsRestart(keys: [String])
    case failed(String)
}
