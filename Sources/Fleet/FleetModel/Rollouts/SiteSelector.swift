import Support

/// The name and the labels by which rollouts select a site.
package struct SiteIdentity: Sendable, Equatable {
    package var name: String
    /// Each has the form `key=value`.
    package var labels: [String]

    package static let labelLimit = 16

    package init(name: String, labels: [String] = []) { (self.name, self.labels) = (name, labels) }

    package static func isLabel(_ text: String) -> Bool {
        let parts = text.utf8.split(separator: UInt8(ascii: "="), omittingEmptySubsequences: false)
        return parts.count == 2 && text.utf8.count <= 63
            && parts.allSatisfy { !$0.isEmpty && $0.allSatisfy(isNameByte) }
    }

    static func isNameByte(_ byte: UInt8) -> Bool {
        (0x61...0x7a).contains(byte | 0x20) || (0x30...0x39).contains(byte) || "._-".utf8.contains(byte)
    }
}

/// Terms, separated by commas, that must all match a site: patterns for its name, such as `shop-*`, or for one of its
/// labels, such as `region=north`.
package struct SiteSelector: Codable, Sendable, Equatable, RawRepresentable {
    package let rawValue: String

    package init(rawValue: String) { self.rawValue = rawValue }

    var terms: [Substring] { rawValue.split(separator: ",", omittingEmptySubsequences: false) }

    package func matches(_ site: SiteIdentity) -> Bool {
        terms.allSatisfy { term in
            let pattern = TextPattern(String(term))
            return term.utf8.contains(UInt8(ascii: "="))
                ? site.labels.contains { pattern.matches($0) } : pattern.matches(site.name)
        }
    }

    /// Leaves out each selector that certainly selects no site besides those of an earlier one.
    static func withoutCovered(_ selectors: ArraySlice<SiteSelector>) -> [SiteSelector] {
        var (kept, seen) = ([SiteSelector](), Set<String>())
        var namePatterns: [[TextPattern]] = []
        for selector in selectors where !seen.contains("*") && seen.insert(selector.rawValue).inserted {
            let text = selector.rawValue
            if text.utf8.allSatisfy(SiteIdentity.isNameByte) {
                if namePatterns.contains(where: { $0.allSatisfy { $0.matches(text) } }) { continue }
            } else if !text.utf8.contains(UInt8(ascii: "=")) {
                namePatterns.append(selector.terms.map { TextPattern(String($0)) })
            }
            kept.append(selector)
        }
        return kept
    }

    var defect: String? {
        let isValid =
            rawValue.utf8.count <= 256
            && terms.allSatisfy { term in
                !term.isEmpty
                    && term.utf8.allSatisfy { SiteIdentity.isNameByte($0) || "*?=".utf8.contains($0) }
            }
        return isValid
            ? nil
            : "invalid target \(QuotedText(rawValue)): use a pattern such as shop-* or a label such as region=north"
    }
}
