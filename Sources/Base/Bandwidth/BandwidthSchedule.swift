/// The bandwidth limit of the WAN link by time of week. Rates are in bytes per second; 0 means unlimited.
public struct BandwidthSchedule: Sendable, Equatable {
    /// A rate that applies during certain hours.
    public struct Rule: Sendable, Equatable {
        public var hours: WeekHours
        public var rate: Int64

        public init(_ hours: WeekHours, rate: Int64) { (self.hours, self.rate) = (hours, rate) }
    }

    /// The rate that applies when no rule matches.
    public var usual: Int64
    /// The first rule whose hours match applies.
    public var rules: [Rule]

    public init(usual: Int64 = 0, rules: [Rule] = []) { (self.usual, self.rules) = (usual, rules) }

    public func rate(at time: WeekTime) -> Int64 {
        rules.first { $0.hours.contains(time) }?.rate ?? usual
    }
}
