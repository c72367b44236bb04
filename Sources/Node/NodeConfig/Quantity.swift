/// An invalid size, rate, duration or address.
package struct QuantityError: Error, Equatable, CustomStringConvertible {
    package var description: String
}

/// Parses and formats sizes such as `50 GiB`, `50G`, `64Ki`, `1.5 MB` and `512`.
package enum ByteSize {
    private static let units: [(name: String, bytes: Int64)] = [
        ("TiB", 1 << 40), ("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10),
    ]

    /// Parses a size into bytes. Units are decimal (kB, MB, GB, TB) or binary (KiB, MiB, GiB, TiB), in either
    /// case and with or without the B. A bare number is a number of bytes.
    package static func parse(_ text: String) throws(QuantityError) -> Int64 {
        let (digits, unit) = split(text)
        let remedy = "use a number and a unit, such as \"50 GiB\" or \"64 KiB\""
        guard let number = Double(digits), number >= 0, number.isFinite else {
            throw QuantityError(description: "\"\(text)\" is not a size; \(remedy)")
        }
        guard let scale = multiplier(ofPrefix: unit.last?.lowercased() == "b" ? unit.dropLast() : unit[...])
        else {
            throw QuantityError(
                description:
                    "\"\(text)\" has an unknown unit \"\(unit)\"; use B, kB, MB, GB, TB, KiB, MiB, GiB or TiB (the B is optional)"
            )
        }
        let bytes = number * Double(scale)
        guard bytes < Double(Int64.max) else {
            throw QuantityError(description: "\"\(text)\" is too large; \(remedy)")
        }
        return Int64(bytes.rounded())
    }

    /// The value of a unit prefix in either case: `G` is 10^9 and `Gi` is 2^30, as in Kubernetes.
    static func multiplier(ofPrefix prefix: Substring) -> Int64? {
        switch prefix.lowercased() {
        case "": 1
        case "k": 1000
        case "m": 1_000_000
        case "g": 1_000_000_000
        case "t": 1_000_000_000_000
        case "ki": 1 << 10
        case "mi": 1 << 20
        case "gi": 1 << 30
        case "ti": 1 << 40
        default: nil
        }
    }

    /// Formats a size exactly, in the largest binary unit that divides it: `50 GiB`, `1536 B`.
    package static func text(_ bytes: Int64) -> String {
        for unit in units where bytes >= unit.bytes && bytes % unit.bytes == 0 {
            return "\(bytes / unit.bytes) \(unit.name)"
        }
        return "\(bytes) B"
    }

    /// Formats a size with three significant digits: `1.46 GiB`.
    package static func rounded(_ bytes: Int64) -> String {
        guard let unit = units.first(where: { bytes >= $0.bytes }) else { return "\(bytes) B" }
        let value = Double(bytes) / Double(unit.bytes)
        let factor: Double = value < 10 ? 100 : value < 100 ? 10 : 1
        let shown = (value * factor).rounded() / factor
        return shown == shown.rounded() ? "\(Int64(shown)) \(unit.name)" : "\(shown) \(unit.name)"
    }
}

/// Parses and formats durations such as `60s`, `2m`, `1h30m`, `90d` and `250ms`.
package enum DurationText {
    private static let units: [(name: String, milliseconds: Int64)] = [
        ("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1),
    ]

    /// Parses a sequence of integers with units (d, h, m, s, ms) and adds them up. A bare `0` needs no unit.
    package static func parse(_ text: String) throws(QuantityError) -> Duration {
        if text == "0" { return .zero }
        var rest = Substring(text)
        var total: Int64 = 0
        let problem = QuantityError(
            description:
                "\"\(text)\" is not a duration; use a number and a unit, such as \"60s\", \"2m\" or \"90d\""
        )
        while !rest.isEmpty {
            let digits = rest.prefix { $0.isASCII && $0.isNumber }
            rest = rest.dropFirst(digits.count)
            let name = rest.prefix { $0.isASCII && $0.isLetter }
            rest = rest.dropFirst(name.count)
            guard let number = Int64(digits), let unit = units.first(where: { $0.name == name }) else {
                throw problem
            }
            let (part, tooMany) = number.multipliedReportingOverflow(by: unit.milliseconds)
            let (sum, tooLong) = total.addingReportingOverflow(part)
            guard !tooMany, !tooLong else { throw problem }
            total = sum
        }
        guard !text.isEmpty else { throw problem }
        return .milliseconds(total)
    }

    /// Formats a duration exactly: `90d`, `1h30m`, `250ms`.
    package static func text(_ duration: Duration) -> String {
        let (seconds, attoseconds) = duration.components
        var rest = seconds * 1000 + attoseconds / 1_000_000_000_000_000
        guard rest > 0 else { return "0s" }
        var text = ""
        for unit in units where rest >= unit.milliseconds {
            text += "\(rest / unit.milliseconds)\(unit.name)"
            rest %= unit.milliseconds
        }
        return text
    }
}

private func split(_ text: String) -> (digits: String, unit: String) {
    let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == "." || $0 == "_") }
    let unit = text.dropFirst(digits.count).drop(while: \.isWhitespace)
    return (digits.filter { $0 != "_" }, String(unit))
}

/// Runs `parse` and converts its error to a `InvalidSetting`.
package func parsed<Value, Complaint: Error>(
    _ parse: () throws(Complaint) -> Value
) throws(InvalidSetting) -> Value {
    do throws(Complaint) { return try parse() } catch { throw InvalidSetting("\(error)") }
}
