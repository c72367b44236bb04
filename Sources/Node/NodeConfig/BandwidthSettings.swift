import Bandwidth
import Support

/// The `[bandwidth]` section: limits on downloads from upstreams, parents and other zones.
package struct BandwidthSettings: Sendable, Equatable {
    package var rates = BandwidthSchedule()
    package var usesDeltas = true
    package var isMetered = false
}

extension BandwidthSettings: KeyedSection {
    package static let tableName = "bandwidth"
    package static let tableAlias: String? = "line"

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("rate", \.rates.usual, .rate, on: .reload),
            SectionKey("hours", \.rates.rules, .rateRules, on: .reload),
            SectionKey("deltas", \.usesDeltas, .flag, on: .reload),
            SectionKey("metered", \.isMetered, .flag, on: .reload),
        ]
    }

    init(_ section: SectionReader) {
        self.init()
        read(section)
    }
}

extension SettingKind where Value == [BandwidthSchedule.Rule] {
    /// Rules of the form `"hours -> rate"`. The first rule that covers the current time applies.
    static var rateRules: SettingKind {
        SettingKind<String>.string.map { (text: String) throws(InvalidSetting) -> BandwidthSchedule.Rule in
            guard let arrow = text.firstRange(of: "->") else {
                throw InvalidSetting(
                    "\"\(text)\" must have the form \"hours -> rate\", such as \"22:00-06:00 -> 50 Mbit/s\"")
            }
            let hours: WeekHours
            do throws(WeekHoursError) {
                hours = try WeekHours(parsing: text[..<arrow.lowerBound].trimmingSpaces())
            } catch {
                throw InvalidSetting("\"\(text)\": \(error)")
            }
            let rate = text[arrow.upperBound...].trimmingSpaces()
            return .init(hours, rate: try parsed { () throws(QuantityError) in try ByteRate.parse(rate) })
        }.list()
    }
}
