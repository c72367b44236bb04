import FeatureSettings
import Foundation
import Problems
import ServerTesting
import StatusReport
import Testing

@testable import Workloads

/// Performs rounds as `ImageKeeper` does, with a registry and clocks that the test sets.
private struct Keeper {
    var plan: KeepPlan
    var instant = ContinuousClock.now
    var time = FakeTime.seconds
    /// The pin that each name resolves to. Other names resolve to themselves.
    var targets: [String: String] = [:]
    /// The names whose download fails.
    var failing: Set<String> = []

    var pins: Set<String> { Set(plan.holds.entries.keys) }
    var status: NodeStatus.Keep { plan.status }
    var problems: [Problem] { plan.problems { _ in false } }

    init(retention: Int = 1000, interval: Int = 600, pauseImage: KeepPlan.PauseImage = .unknown) {
        var settings = KeepSettings()
        settings.retention = .seconds(retention)
        settings.interval = .seconds(interval)
        plan = KeepPlan(pauseImage: pauseImage)
        plan.apply(settings)
    }

    /// - Parameter listed: nil if the sources cannot be read.
    /// - Returns: the names that were due.
    @discardableResult
    mutating func round(_ listed: [String]?, cluster: KubernetesWatcher.State? = nil, after seconds: Int = 0)
        -> [String]
    {
        instant += .seconds(seconds)
        time += Int64(seconds)
        let due = plan.begin(
            listed: listed ?? [], failure: listed == nil ? "unreadable" : nil, cluster: cluster, at: instant)
        for name in due {
            let pin = targets[name] ?? name
            plan.holds.add(pin, tags: ["oci/\(name)"], for: name, at: time)
            if !failing.contains(name) { plan.holds.complete([pin], for: name) }
            let failure = Problem(.keepImageMissing, subject: name, ["reason": "timeout"])
            plan.finish(name, failure: failing.contains(name) ? failure : nil, at: instant)
        }
        plan.holds = plan.remainingHolds(at: time)
        return due
    }

    /// Keeps only what the state file holds.
    mutating func restart() throws {
        let (settings, file) = (plan.settings, try JSONEncoder().encode(plan.holds.entries))
        plan = KeepPlan(pauseImage: plan.pauseImage)
        plan.holds.entries = try JSONDecoder().decode([String: KeptImages.Entry].self, from: file)
        plan.apply(settings)
    }
}

@Suite("The decisions of [keep]")
struct KeepPlanTests {
    private typealias Usage = KubernetesWatcher.Usage

    private static let truncated = Usage(defaultPauseImage: "k8s/pause:default")

    private static func node(showing image: String) -> Usage { Usage(images: [image], showsPauseImage: true) }

    /// Returns a cluster all of whose resources have been listed.
    private static func cluster(nodes: [Usage] = [], pods: [Usage] = []) -> KubernetesWatcher.State {
        var state = KubernetesWatcher.State()
        for resource in KubernetesWatcher.resources { state.objects[resource] = [:] }
        for (uid, node) in nodes.enumerated() { state.objects["api/v1/nodes"]?["\(uid)"] = node }
        for (uid, pod) in pods.enumerated() { state.objects["api/v1/pods"]?["\(uid)"] = pod }
        return state
    }

    // MARK: retention

    /// The margin is a tenth of the retention, and at most an hour.
    @Test(arguments: [(0, 0), (9, 9), (1000, 1100), (604_800, 608_400)])
    func releasesAnImageAfterItsRetentionAndAMargin(retention: Int, released: Int) {
        var keeper = Keeper(retention: retention)
        keeper.round(["a"])
        keeper.round([], after: 5)
        if released > 0 { keeper.round([], after: released - 1) }
        #expect(keeper.pins == ["a"])
        keeper.round([], after: min(released, 1))
        #expect(keeper.pins.isEmpty)
    }

    @Test(arguments: [(99, false), (100, true), (-99, false), (-100, true)])
    func recordsTheTimeOfUseCoarsely(change: Int64, isWritten: Bool) {
        var keeper = Keeper()
        keeper.round(["a"])
        let before = keeper.plan.holds
        keeper.time += change
        keeper.round(["a"])
        #expect((keeper.plan.holds != before) == isWritten)
    }

    @Test(arguments: [-1_000_000_000, 1_000_000_000] as [Int64])
    func aClockJumpNeitherReleasesAnImageInUseNorChangesWhatIsDue(jump: Int64) {
        var keeper = Keeper()
        keeper.round(["a"])
        keeper.time += jump
        #expect(keeper.round(["a"], after: 599).isEmpty && keeper.pins == ["a"])
        #expect(keeper.round(["a"], after: 1) == ["a"])
    }

    @Test func retentionRestartsWhenTheClockIsSetBack() {
        var keeper = Keeper()
        keeper.round(["a"])
        keeper.round([])
        keeper.time -= 1_000_000_000
        keeper.round([])
        keeper.round([], after: 1099)
        #expect(keeper.pins == ["a"])
        keeper.round([], after: 1)
        #expect(keeper.pins.isEmpty)
    }

    @Test(arguments: ["sources", "failed list", "pending list"])
    func releasesNothingWhileTheNamesAreUnknown(cause: String) throws {
        var keeper = Keeper()
        keeper.round(["a", "unused"])
        keeper.round(["a"])
        try keeper.restart()
        var cluster = Self.cluster()
        if cause == "failed list" { cluster.failures["api/v1/pods"] = Problem(.keepClusterForbidden) }
        if cause == "pending list" { cluster.objects["api/v1/pods"] = nil }
        for _ in 0..<3 { keeper.round(cause == "sources" ? nil : [], cluster: cluster, after: 5000) }
        #expect(keeper.pins == ["a", "unused"] && keeper.status.inUse == nil)
        let codes = ["sources": ["keep_list_unreadable"], "failed list": ["keep_cluster_forbidden"]]
        #expect(keeper.problems.map(\.code) == codes[cause, default: []])
        keeper.round([], cluster: Self.cluster())
        #expect(keeper.pins == ["a"] && keeper.status.inUse == 0)
    }

    @Test func aMovedTagKeepsItsOldImageUntilTheNewOneIsComplete() throws {
        var keeper = Keeper()
        keeper.targets["a"] = "old"
        keeper.round(["a"])
        keeper.targets["a"] = "new"
        keeper.failing = ["a"]
        for _ in 0..<3 {
            keeper.round(["a"], after: 5000)
            try keeper.restart()
        }
        #expect(keeper.pins == ["old", "new"])
        keeper.failing = []
        keeper.round(["a"], after: 1099)
        #expect(keeper.pins == ["old", "new"])
        keeper.round(["a"], after: 1)
        #expect(keeper.pins == ["new"])
    }

    @Test func keepsTheFormatOfTheStateFile() throws {
        var keeper = Keeper()
        keeper.round(["a"])
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let text = String(decoding: try encoder.encode(keeper.plan.holds.entries), as: UTF8.self)
        #expect(text == #"{"a":{"lastUse":\#(FakeTime.seconds),"names":["a"],"tags":["oci/a"]}}"#)
    }

    // MARK: retries

    @Test(arguments: [(600, [2, 4, 8, 16, 32, 60, 60]), (5, [2, 4, 5, 5])])
    func retriesWithBackoffUntilASuccessResetsIt(interval: Int, delays: [Int]) {
        var keeper = Keeper(interval: interval)
        keeper.failing = ["a"]
        keeper.round(["a"])
        for delay in delays {
            #expect(keeper.plan.delay(at: keeper.instant) == .seconds(delay))
            #expect(keeper.round(["a"], after: delay - 1).isEmpty)
            #expect(keeper.round(["a"], after: 1) == ["a"])
        }
        #expect(keeper.plan.delay(at: keeper.instant + .seconds(100)) == .seconds(1))
        keeper.failing = []
        keeper.round(["a"], after: 60)
        #expect(keeper.plan.delay(at: keeper.instant) == .seconds(min(interval, 60)))
        keeper.failing = ["a"]
        keeper.round(["a"], after: interval)
        #expect(keeper.plan.delay(at: keeper.instant) == .seconds(2))
    }

    @Test(arguments: ["reload", "credentials", "restart"])
    func anEventMakesEveryNameDueOnce(event: String) throws {
        var keeper = Keeper()
        keeper.failing = ["b"]
        keeper.round(["b", "a"])
        switch event {
        case "reload": keeper.plan.apply(keeper.plan.settings)
        case "credentials": keeper.plan.hasNewCredentials = true
        default: try keeper.restart()
        }
        #expect(keeper.round(["b", "a"]) == ["a", "b"])
        #expect(keeper.round(["b", "a", "c"]) == ["c"])
    }

    // MARK: status

    @Test func reportsEveryFailureExceptThoseOfImportedImages() {
        var keeper = Keeper()
        let imported = [
            Usage(images: ["localhost/a", "localhost/a@1"]),
            Usage(images: ["dev", "till"], neverPulled: ["dev", "till"]),
        ]
        keeper.failing = ["localhost/a", "localhost/a@1", "dev", "till", "kiosk"]
        keeper.round(["ok"], cluster: Self.cluster(pods: imported + [Usage(images: ["till", "kiosk"])]))
        let problems = ["kiosk", "till"].map { "\($0) is in use but not stored: timeout" }
        #expect(keeper.status == NodeStatus.Keep(inUse: 3, stored: 1, problems: [], imported: 2))
        #expect(keeper.problems.map(\.text) == problems)
        keeper.plan.apply(keeper.plan.settings)
        keeper.round(["ok"], cluster: Self.cluster(pods: imported))
        #expect(keeper.status == NodeStatus.Keep(inUse: 1, stored: 1, problems: [], imported: 3))
        #expect(keeper.problems.isEmpty)
        #expect(keeper.round(["ok"], cluster: Self.cluster(pods: imported), after: 599).isEmpty)
    }

    @Test func countsTheImagesBeyondTheLimit() {
        var keeper = Keeper()
        let names = (0..<KeepPlan.imageProblemLimit + 5).map { "image\($0)" }
        keeper.failing = Set(names)
        keeper.round(names)
        #expect(keeper.problems.count == KeepPlan.imageProblemLimit + 1)
        #expect(keeper.problems.last?.text == "the list of problems omits 5 images in use")
    }

    @Test(arguments: [["a", "b"], ["b"]])
    func reportsDeletedTagsThatAreInUse(listed: [String]) {
        var keeper = Keeper()
        keeper.round(["a", "b"])
        keeper.round(listed)
        let problems = keeper.plan.problems { _ in true }
        #expect(problems == listed.map { Problem(.keepTagDeleted, subject: $0) })
    }

    // MARK: pause images

    @Test(
        arguments: [
            (.named("sandbox:1"), [], ["sandbox:1"]), (.runtimeDefault, [], ["k8s/pause:default"]),
            (.runtimeDefault, ["my/pause:1"], ["my/pause:1"]), (.unknown, ["my/pause:1"], ["my/pause:1"]),
            (.unknown, [], []),
        ] as [(KeepPlan.PauseImage, [String], Set<String>)])
    func findsThePauseImageThatATruncatedListLacks(
        runtime: KeepPlan.PauseImage, listed: [String], pins: Set<String>
    ) {
        var keeper = Keeper(pauseImage: runtime)
        keeper.round(listed, cluster: Self.cluster(nodes: [Self.truncated]))
        #expect(keeper.pins == pins)
        #expect(keeper.problems.map(\.code) == (pins.isEmpty ? ["keep_pause_image_unknown"] : []))
    }

    @Test(arguments: [false, true])
    func keepsAPauseImageUntilEveryMachineShowsAnother(restarts: Bool) throws {
        var keeper = Keeper(pauseImage: .runtimeDefault)
        keeper.round([], cluster: Self.cluster(nodes: [Self.node(showing: "pause:1")]))
        if restarts { try keeper.restart() }
        let upgraded = Self.node(showing: "pause:2")
        for _ in 0..<3 {
            keeper.round([], cluster: Self.cluster(nodes: [Self.truncated, upgraded]), after: 5000)
        }
        #expect(keeper.pins == ["pause:1", "pause:2"] && keeper.problems.isEmpty)
        for _ in 0..<2 { keeper.round([], cluster: Self.cluster(nodes: [upgraded, upgraded]), after: 5000) }
        #expect(keeper.pins == ["pause:2"])
    }

    // MARK: random histories

    @Test(arguments: 0..<40 as Range<UInt64>)
    func neverDropsTheLastCompleteImageOfANameAndConverges(seed: UInt64) throws {
        var (random, keeper) = (SeededRandom(seed: seed), Keeper())
        let all = ["a", "b", "c"]
        var (listed, complete) = (all, [String: String]())
        for _ in 0..<100 {
            switch Int.random(in: 0..<8, using: &random) {
            case 0: listed = all.filter { _ in Bool.random(using: &random) }
            case 1: keeper.failing = Set(all.filter { _ in Bool.random(using: &random) })
            case 2: for name in all { keeper.targets[name] = "image\(Int.random(in: 0..<6, using: &random))" }
            case 3: keeper.time += .random(in: -100_000...100_000, using: &random)
            case 4: try keeper.restart()
            default: break
            }
            let (before, isKnown) = (keeper.pins, Int.random(in: 0..<4, using: &random) > 0)
            let due = keeper.round(isKnown ? listed : nil, after: .random(in: 0..<800, using: &random))
            for name in due where !keeper.failing.contains(name) {
                complete[name] = keeper.targets[name] ?? name
            }
            if isKnown { complete = complete.filter { listed.contains($0.key) } }
            try #require(keeper.pins.isSuperset(of: complete.values), "seed \(seed)")
            try #require(isKnown || keeper.pins == before, "seed \(seed)")
        }
        keeper.failing = []
        for _ in 0..<3 { keeper.round(listed, after: 1100) }
        #expect(keeper.pins == Set(listed.map { keeper.targets[$0] ?? $0 }), "seed \(seed)")
        #expect(
            keeper.status
                == NodeStatus.Keep(inUse: listed.count, stored: listed.count, problems: [], imported: 0))
        #expect(keeper.problems.isEmpty, "seed \(seed)")
    }
}
