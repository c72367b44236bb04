import FleetModel
import FleetProblems
import NodeConfig
import Problems
import Upstream

/// Decides everything that a node does on its link to the head office (docs/architecture.md, "The link").
///
/// The plan takes an event, a view of the node and the time, and returns the actions to start. `LinkDriver` performs
/// them, and passes each result back as another event. The plan never waits for a result, so a slow action delays only
/// the part that has asked for it.
package struct LinkPlan: Sendable {
    private var trial: SettingsTrial
    private var profile: ProfilePlan
    private var uplinks: [Uplink: UplinkPlan] = [:]
    /// The keys of `uplinks`, in the order of preference.
    private var order: [Uplink] = []
    private var names = ParentNameSchedule()
    private var health = HealthSchedule()
    private var rejections = RejectedLists()
    private var acceptedReports = 0
    /// Whether a reply has arrived other than through a neighbor, which leaves out the hash of the profile.
    private var hasOwnReply = false
    private var isWaitingForTime = true

    /// - Parameter written: the content of the node's file of settings.
    package init(
        settings: SettingsPlan, written: SavedSettings, view: SettingsView, at now: ContinuousClock.Instant
    ) {
        trial = SettingsTrial(settings, written: written, view: view, at: now)
        profile = ProfilePlan(at: now)
    }

    /// The only state that lasts across `LinkAction.restart`.
    package var settings: SettingsPlan { trial.plan }

    /// - Parameter random: a random number from 0 to 1.
    package mutating func handle(
        _ event: LinkEvent, in view: LinkView, at now: ContinuousClock.Instant, random: Double
    ) -> LinkStep {
        var step = LinkStep(view: view, now: now, random: random)
        take(event, &step)

        // Each part depends only on those before it.
        if trial.advance(&step) { requestReports() }
        profile.advance(isOfferStanding: uplinks.values.contains { $0.profileHash != nil }, &step)
        rejections.expire(&step)
        followUplinks(&step)
        advanceUplinks(&step)
        health.advance(for: order.compactMap { uplinks[$0]?.needForHealth }, &step)
        names.advance(announcing: order.filter { uplinks[$0]?.announcesNames == true }, &step)
        return step
    }

    package var status: LinkStatus {
        var status = LinkStatus()
        status.uplinks = order
        status.settings = trial.report
        status.restart = trial.restartStatus
        status.acceptedReports = acceptedReports
        status.hasOutageAtSite = uplinks.values.contains(where: \.hasOutage)
        status.rejections = rejections.byName
        for (uplink, plan) in uplinks {
            status.contacts[uplink] = plan.contact
            if let name = uplink.sessionName { status.sessions[name] = plan.sharedSession }
        }
        status.problems = order.compactMap { uplinks[$0]?.problem }
        status.problems += [profile.problem, trial.plan.problem].compactMap(\.self)
        status.problems += rejections.problems
        if reportsThroughNeighbor { status.problems.append(Problem(.reportsThroughNeighbor)) }
        return status
    }

    private var reportsThroughNeighbor: Bool {
        order.contains(where: \.isNeighbor)
            && uplinks.allSatisfy { $0.isNeighbor ? $1.contact == .accepted : $1.contact?.outage != nil }
    }

    // MARK: events

    private mutating func take(_ event: LinkEvent, _ step: inout LinkStep) {
        switch event {
        case .tick:
            break
        case .configurationChanged:
            trial.reconsider()
            requestReports()
        case .reportRequested:
            requestReports()
        case .problemsChanged:
            health.markOutdated()
        case .verificationFailed:
            profile.noteVerificationFailure()
        case .healthMeasured(let value):
            health.finishMeasuring(value)
        case .uplink(let uplink, let result):
            share(result, of: uplink, &step)
            uplinks[uplink]?.take(result, &step)
        case .profile(let result):
            profile.take(result, &step)
        case .settings(let result):
            trial.take(result, &step)
        case .neighborsAnswered(let neighbors):
            trial.take(neighbors, &step)
        case .namesPolled(let parent):
            names.finishPoll(of: parent)
        }
    }

    /// Passes on the parts of an uplink's result that concern the whole node.
    private mutating func share(_ result: UplinkResult, of uplink: Uplink, _ step: inout LinkStep) {
        switch result {
        case .replied(let exchange):
            acceptedReports += 1
            if !uplink.isNeighbor { hasOwnReply = true }
            health.record(exchange.report.health, measuredAt: exchange.start)
            // A member's reply does not show that the settings reach the parents.
            if uplink.upstream != nil || !step.view.hasParents {
                trial.noteContact(with: exchange.settingsDigest, at: step.now)
            }
            if let hash = exchange.reply.profileHash, step.view.profile != nil {
                profile.noteOffer(hash, at: step.now)
            }
        case .listsFetched(let fetched):
            rejections.record(fetched, &step)
            if let failure = fetched.failure { share(.failed(failure), of: uplink, &step) }
        case .failed(.unauthorized):
            profile.noteRefusal()
        case .failed(let failure):
            let isOutage = uplinks[uplink]?.isOutage(failure, in: step.view) == true
            if isOutage, uplink.upstream != nil { profile.noteOutage() }
        case .listsReturned, .namesFetched, .pollEnded:
            break
        }
    }

    private mutating func requestReports() {
        rejections.removeAll()
        for uplink in order { uplinks[uplink]?.requestReport() }
    }

    // MARK: uplinks

    private mutating func followUplinks(_ step: inout LinkStep) {
        let selected = UplinkSelection.uplinks(in: step.view) { uplinks[$0]?.contact }
        for uplink in order where !selected.contains(uplink) {
            uplinks[uplink] = nil
            step.add(.close(uplink))
        }
        order = selected
        for uplink in order where uplinks[uplink] == nil {
            uplinks[uplink] = UplinkPlan(uplink)
            step.add(.open(uplink))
        }
        let hasContact = uplinks.contains { uplink, plan in
            plan.contact != nil && !(uplink.isSealed && plan.contact == .unsupported)
        }
        if isWaitingForTime, order.isEmpty || hasContact {
            isWaitingForTime = false
            step.add(.stopWaitingForTime)
        }
    }

    private mutating func advanceUplinks(_ step: inout LinkStep) {
        var context = UplinkPlan.Context(
            health: health.latest, savedProfileHash: profile.savedHash,
            lacksProfileHash: hasOwnReply && !profile.hasHadOffer)
        let sealed = order.filter(\.isSealed)
        context.lacksSealedRoute = !sealed.isEmpty && !sealed.contains { uplinks[$0]?.profileHash != nil }
        for uplink in order {
            uplinks[uplink]?.advance(context, &step)
            context.earlierReplica = context.earlierReplica ?? uplinks[uplink]?.replicatedConfiguration
        }
    }
}
