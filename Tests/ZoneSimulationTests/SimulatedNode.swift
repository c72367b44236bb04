import ChunkStore
import CopyPlacement
import PeerExchange
import ZoneCopies

/// One machine of a simulated zone. Times are true milliseconds since the simulation began.
final class SimulatedNode {
    /// A node's answer for a tag.
    struct Answer {
        var record: NameRecord
        var isSecondHand: Bool
        /// When an upstream gave it. Only the checks read this.
        var observed: Int64
        /// The error of the clock that dated it. Only the checks read this.
        var dateError: Int64
        /// Whether a wrong clock has dated it or has measured a part of its age. Only the checks read this.
        var isMistimed: Bool

        /// The image. Its number is also its inventory ID.
        var image: UInt64 { record.observation.answer.rawValue }
    }

    /// Something that a zone keeps copies of.
    enum Item: Hashable {
        case image(UInt64)
        case tag(Int)
    }

    let profile: StoreProfile
    var isUp = true
    /// Nodes reach each other only on the same side of a partition.
    var side = 0
    /// The images, the least recently used first.
    var images: [UInt64] = []
    var used: Int64 = 0
    var answers: [Int: Answer] = [:]
    var marks = EvictionMarks()
    var scans = ScanSchedule()
    var ledger = CopyLedger()
    /// What has entered the zone through this node, and has not been offered yet.
    var fresh: [Item] = []
    /// The images of each node as gossip has last reported them to this one.
    var inventories: [UInt64: Set<UInt64>] = [:]
    /// All images that an inventory has ever listed, which spares most lookups.
    var listed: Set<UInt64> = []
    /// The next victim, until something changes.
    var declared: CopyRoom.Victim?
    /// The pulls through this node, which a member gets when it returns.
    var pulls: [UInt64: ContentUse] = [:]
    private(set) var uses: [UInt64: ContentUse] = [:]

    private(set) var clockError: Int64 = 0
    private(set) var boot: UInt64 = 1
    private var booted: Int64 = 0

    init(_ profile: StoreProfile) { self.profile = profile }

    var lowWatermark: Int64 { profile.capacity * 8 / 10 }
    var highWatermark: Int64 { profile.capacity * 9 / 10 }

    func use(of image: UInt64) -> ContentUse { uses[image] ?? ContentUse(last: .min / 2) }

    func note(_ use: ContentUse, of image: UInt64) {
        uses[image] = uses[image]?.merged(with: use) ?? use
        if images.contains(image) { declared = nil }
    }

    func clock(at time: Int64) -> ClockReading {
        ClockReading(
            boot: boot, uptime: time - booted, wall: SimulatedZone.epoch + time + clockError,
            running: time - booted)
    }

    func reboot(at time: Int64, clockError: Int64) {
        (isUp, boot, booted, self.clockError) = (true, boot + 1, time, clockError)
        (marks, scans, ledger) = (EvictionMarks(), ScanSchedule(), CopyLedger())
        (fresh, inventories) = ([], [:])
    }
}
