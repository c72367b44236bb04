/// A tag that begins with up to four numbers, such as `v4.2.1`, `1.27-alpine` or `20240329`.
struct TagVersion: Sendable {
    /// What the numbers look like. A later case is more likely to name a release.
    enum Kind: Int, Sendable {
        /// Six or more digits that are no date: a commit or the ID of a CI job.
        case serial
        case date
        case buildNumber
        case release
    }

    private static let prereleaseWords: Set<String> = [
        "alpha", "beta", "dev", "nightly", "pre", "preview", "rc", "snapshot",
    ]

    private(set) var numbers: [Int]
    /// The text from the first hyphen on, or empty.
    let suffix: Substring
    let kind: Kind

    init?(_ text: Substring) {
        suffix = text.drop { $0 != "-" }
        let parts = text.dropLast(suffix.count).trimmingPrefix("v").split(
            separator: ".", omittingEmptySubsequences: false)
        numbers = parts.compactMap {
            $0.utf8.allSatisfy { (0x30...0x39).contains($0) } && $0.count < 16 ? Int($0) : nil
        }
        guard numbers.count == parts.count, parts.count <= 4 else { return nil }
        if Self.isDate(parts.map(\.count) == [4, 2, 2] ? parts.joined() : String(parts[0].prefix(8))) {
            kind = .date
        } else {
            kind =
                parts[0].count >= 6
                ? .serial : parts.count == 1 && !text.hasPrefix("v") ? .buildNumber : .release
        }
    }

    private static func isDate(_ digits: String) -> Bool {
        guard let number = Int(digits) else { return false }
        return (2000...2099).contains(number / 10_000) && (1...12).contains(number / 100 % 100)
            && (1...31).contains(number % 100)
    }

    var text: String { numbers.map(String.init).joined(separator: ".") + suffix }

    /// The words of the suffix that mark a prerelease, in lowercase.
    var prereleaseWords: [String] {
        suffix.split { !$0.isLetter }.map { $0.lowercased() }.filter(Self.prereleaseWords.contains)
    }

    func isBelow(_ bound: [Int]) -> Bool {
        (numbers + [0, 0, 0]).prefix(4).lexicographicallyPrecedes((bound + [0, 0, 0]).prefix(4))
    }

    /// Whether a bound is written in the numbering scheme of this version.
    func sharesScheme(with bound: TagVersion) -> Bool {
        // 2024.10.12 can also be a release of a project with calendar versions.
        if kind == .date, numbers.count == 3 { return bound.numbers[0] >= 2000 }
        return kind == bound.kind
    }

    /// Ranks any tag: words and commits below dates, and dates below versions.
    static func rank(of tag: String) -> UInt8 {
        let isCommit = tag.count >= 7 && tag.allSatisfy(\.isHexDigit) && !tag.allSatisfy(\.isNumber)
        let numbers = tag.trimmingPrefix("v").prefix { $0.isNumber || $0 == "." }.split(separator: ".")
        guard !isCommit, let kind = TagVersion(numbers.prefix(4).joined(separator: ".")[...])?.kind else {
            return 0
        }
        // A date with dots may be a calendar version.
        let isVersion = kind == .release || kind == .date && numbers[0].count == 4
        return UInt8((isVersion ? .buildNumber : kind).rawValue + 1)
    }

    /// Maps the text of each possible floating tag, such as `4-alpine`, to the highest version that it covers.
    static func floatingTargets(among versions: some Sequence<TagVersion>) -> [String: TagVersion] {
        var targets: [String: TagVersion] = [:]
        for version in versions {
            var floating = version
            while floating.numbers.count > 1 {
                floating.numbers.removeLast()
                if targets[floating.text]?.numbers.lexicographicallyPrecedes(version.numbers) ?? true {
                    targets[floating.text] = version
                }
            }
        }
        return targets
    }
}
