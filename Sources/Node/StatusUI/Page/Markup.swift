import FoundationEssentials

/// Builds HTML fragments. All text input is escaped.
package enum Markup {
    /// Escapes text for element content and quoted attribute values. Browsers parse code points, not Swift's
    /// `Character`s.
    package static func escaped(_ text: String) -> String {
        var escaped = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "&": escaped += "&amp;"
            case "<": escaped += "&lt;"
            case ">": escaped += "&gt;"
            case "\"": escaped += "&quot;"
            case "'": escaped += "&#39;"
            default: escaped.unicodeScalars.append(scalar)
            }
        }
        return escaped
    }

    package static func link(_ target: String, _ text: String) -> String {
        "<a href=\"\(escaped(target))\">\(escaped(text))</a>"
    }

    package static func code(_ text: String) -> String { "<code>\(escaped(text))</code>" }

    /// Formats seconds since 1970 to the minute.
    package static func time(_ seconds: Int64) -> String {
        let text = Date(timeIntervalSince1970: Double(seconds)).ISO8601Format()
        return "\(text.prefix(10)) \(text.dropFirst(11).prefix(5)) UTC"
    }

    /// - Parameter lines: HTML, which is not escaped.
    package static func banner(_ tone: Table.Tone, _ headline: String, lines: [String] = []) -> String {
        "<div class=\"banner \(tone.rawValue)\"><p class=\"state\">\(escaped(headline))</p>"
            + lines.map { "<p>\($0)</p>" }.joined() + "</div>"
    }

    /// Returns a section of the page, or an empty string if it has no content.
    package static func section(_ title: String, _ content: String) -> String {
        content.isEmpty ? "" : "<section><h2>\(escaped(title))</h2>\n\(content)</section>\n"
    }

    /// Formats a size with a unit that leaves one to four digits before the decimal point.
    package static func bytes(_ count: Int64) -> String {
        var value = Double(count)
        for unit in ["B", "KiB", "MiB", "GiB"] {
            if value < 1024 {
                return unit == "B" ? "\(count) B" : "\((value * 10).rounded() / 10) \(unit)"
            }
            value /= 1024
        }
        return "\((value * 10).rounded() / 10) TiB"
    }

    package static func duration(_ seconds: Int) -> String {
        switch seconds {
        case ..<60: "\(seconds) s"
        case ..<3600: "\(seconds / 60) min"
        case ..<86_400: "\(seconds / 3600) h \(seconds / 60 % 60) min"
        default: "\(seconds / 86_400) d \(seconds / 3600 % 24) h"
        }
    }
}
