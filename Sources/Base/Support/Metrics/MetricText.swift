/// Helpers for writing the Prometheus text format, version 0.0.4.
package enum MetricText {
    package static func head(_ name: String, _ help: String, kind: String, into text: inout String) {
        text += "# HELP \(name) \(escaped(help, quotes: false))\n# TYPE \(name) \(kind)\n"
    }

    /// Appends a metric with one line for each series. A series whose value is unknown is omitted, and so is a
    /// metric without any series.
    package static func family<Value: BinaryInteger>(
        _ name: String, _ help: String, kind: String = "gauge",
        _ series: [(labels: [(String, String)], value: Value?)], into text: inout String
    ) {
        guard series.contains(where: { $0.value != nil }) else { return }
        head(name, help, kind: kind, into: &text)
        for case (let labels, let value?) in series {
            let pairs = labels.map { "\($0)=\"\(escaped($1))\"" }.joined(separator: ",")
            text += "\(name)\(pairs.isEmpty ? "" : "{\(pairs)}") \(value)\n"
        }
    }

    /// Escapes the three characters that are reserved in a label value.
    package static func escaped(_ value: String) -> String { escaped(value, quotes: true) }

    private static func escaped(_ text: String, quotes: Bool) -> String {
        guard text.utf8.contains(where: { $0 == 0x22 || $0 == 0x5C || $0 == 0x0A }) else { return text }
        var bytes: [UInt8] = []
        for byte in text.utf8 {
            if byte == 0x5C || byte == 0x0A || byte == 0x22 && quotes { bytes.append(0x5C) }
            bytes.append(byte == 0x0A ? UInt8(ascii: "n") : byte)
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    static func snakeCase(_ name: String) -> String {
        var text = ""
        for character in name {
            if character.isUppercase { text += "_" }
            text += character.lowercased()
        }
        return text
    }

    /// Returns the duration in nanoseconds, clamped to the range from 0 to `Int64.max`.
    static func nanoseconds(_ duration: Duration) -> Int64 {
        let (seconds, attoseconds) = duration.components
        guard seconds >= 0, attoseconds >= 0 else { return 0 }
        let (scaled, overflow) = seconds.multipliedReportingOverflow(by: 1_000_000_000)
        return overflow ? .max : scaled.addingReportingOverflow(attoseconds / 1_000_000_000).partialValue
    }

    /// Formats nanoseconds as exact decimal seconds.
    static func seconds(_ nanoseconds: Int64) -> String {
        let whole = nanoseconds / 1_000_000_000
        guard nanoseconds % 1_000_000_000 != 0 else { return String(whole) }
        var fraction = (nanoseconds % 1_000_000_000).zeroPadded(to: 9)
        while fraction.hasSuffix("0") { fraction.removeLast() }
        return "\(whole).\(fraction)"
    }
}
