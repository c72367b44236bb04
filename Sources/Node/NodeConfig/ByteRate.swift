/// Parses and formats transfer rates such as `8 Mbit/s`, `8Mbps` and `1 MiB/s`.
package enum ByteRate {
    private static let units = [("Gbit/s", 125_000_000), ("Mbit/s", 125_000), ("kbit/s", 125)]
    /// The lowest bandwidth limit in bytes per second. Below it, even small responses time out.
    private static let minimum: Int64 = 1000
    private static let remedy = "use a number and a unit, such as \"8 Mbit/s\", \"64 kbit/s\" or \"1 MiB/s\""

    /// Parses a bandwidth limit into bytes per second; 0 means unlimited.
    package static func parse(_ text: String) throws(QuantityError) -> Int64 {
        if text == "0" { return 0 }
        guard let rate = bytesPerSecond(text) else {
            throw QuantityError(description: "\"\(text)\" is not a rate; \(remedy)")
        }
        guard rate == 0 || rate >= minimum else {
            throw QuantityError(
                description: "\"\(text)\" is too low; use at least 8 kbit/s, or 0 for no limit")
        }
        return rate
    }

    /// Parses a rate, or a size that stands for bytes per second.
    static func parseRateOrSize(_ text: String) throws(QuantityError) -> Int64 {
        if let rate = bytesPerSecond(text) { return rate }
        // As a rate, "100Mb" could mean bits or bytes.
        if !text.hasSuffix("b"), let size = try? ByteSize.parse(text) { return size }
        throw QuantityError(description: "\"\(text)\" is not a rate; \(remedy)")
    }

    /// A unit is a prefix, then `bit`, `b` (bits) or `B` (bytes), then `/s` or `ps`. After `bit`, the last
    /// part is optional, as in tc(8).
    private static func bytesPerSecond(_ text: String) -> Int64? {
        let length = text.reversed().prefix { $0.isASCII && ($0.isLetter || $0 == "/") }.count
        let digits = text.dropLast(length).reversed().drop(while: \.isWhitespace).reversed()
        guard let number = Double(String(digits).filter { $0 != "_" }), number >= 0 else { return nil }
        var unit = text.suffix(length)
        // In "MBPS", the capital B does not tell bytes from bits.
        if unit.hasSuffix("BPS") { return nil }
        let perSecond = ["/s", "/sec", "ps"].first { unit.lowercased().hasSuffix($0) }
        unit = unit.dropLast(perSecond?.count ?? 0)
        let bits = ["bits", "bit"].first { unit.lowercased().hasSuffix($0) }
        guard bits != nil || (perSecond != nil && unit.last?.lowercased() == "b"),
            let multiplier = ByteSize.multiplier(ofPrefix: unit.dropLast(bits?.count ?? 1))
        else { return nil }
        let scale = bits == nil && unit.last == "B" ? Double(multiplier) : Double(multiplier) / 8
        let rate = (number * scale).rounded()
        guard rate < Double(Int64.max) else { return nil }
        // A few bits per second must not round to 0, which means unlimited.
        return scale < 1 && number > 0 ? max(1, Int64(rate)) : Int64(rate)
    }

    /// Formats bytes per second for display, in bits per second.
    package static func text(_ rate: Int64) -> String {
        guard rate > 0 else { return "no limit" }
        let (name, scale) = units.first { rate >= $0.1 } ?? ("kbit/s", 125)
        let value = (Double(rate) / Double(scale) * 10).rounded() / 10
        return "\(value == value.rounded() ? "\(Int64(value))" : "\(value)") \(name)"
    }
}

extension SettingKind where Value == Int64 {
    /// A bandwidth limit in bytes per second; 0 means unlimited.
    static var rate: SettingKind {
        SettingKind { (value: TOMLNode.Value) throws(InvalidSetting) -> Int64 in
            switch value {
            case .integer(0): return 0
            case .integer(let number):
                throw InvalidSetting(
                    "\(number) has no unit; use \"\(number) kbit/s\" or \"\(number) Mbit/s\"")
            case .string(let text):
                return try parsed { () throws(QuantityError) in try ByteRate.parse(text) }
            default: throw InvalidSetting("must be a rate such as \"8 Mbit/s\", not \(value.kind)")
            }
        }
    }

    /// A rate in bytes per second. A size or an integer also counts as bytes per second.
    static var bytesPerSecond: SettingKind {
        SettingKind { (value: TOMLNode.Value) throws(InvalidSetting) -> Int64 in
            switch value {
            case .integer: return try size().read(value)
            case .string(let text):
                return try parsed { () throws(QuantityError) in try ByteRate.parseRateOrSize(text) }
            default: throw InvalidSetting("must be a rate such as \"2 MiB/s\", not \(value.kind)")
            }
        }
    }
}
