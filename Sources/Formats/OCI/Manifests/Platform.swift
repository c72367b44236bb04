/// The platform on which an image in an index runs (OCI image specification 1.1, "Image Index").
public struct Platform: Hashable, Sendable, CustomStringConvertible {
    public var os: String
    public var architecture: String
    public var variant: String?
    /// The Windows version. A host runs only images made for its own build.
    public var osVersion: String?

    public init(os: String, architecture: String, variant: String? = nil) {
        self.os = os
        self.architecture = architecture
        self.variant = variant
    }

    /// Parses any form that Docker and containerd accept: `linux/arm/v7`, `linux/aarch64`, `arm64`, `arm/v6`,
    /// `windows(10.0.20348)/amd64` (https://github.com/containerd/platforms, "Parse").
    public init?(parsing text: String) {
        var parts = text.split(separator: "/", omittingEmptySubsequences: false).map { $0.lowercased() }
        guard (1...3).contains(parts.count), parts.allSatisfy({ !$0.isEmpty }) else { return nil }
        // An architecture without an operating system implies Linux.
        if Self.architectures.contains(parts[0]) { parts.insert("linux", at: 0) }
        guard (2...3).contains(parts.count) else { return nil }
        if let open = parts[0].firstIndex(of: "("), parts[0].hasSuffix(")") {
            osVersion = String(parts[0][parts[0].index(after: open)...].dropLast())
            parts[0] = String(parts[0][..<open])
        }
        (os, architecture, variant) = (parts[0], parts[1], parts.count == 3 ? parts[2] : nil)
    }

    /// The names that are recognized as an architecture in the position of the operating system.
    private static let architectures: Set = [
        "386", "i386", "amd64", "x86_64", "x86-64", "arm", "armhf", "armel", "arm64", "aarch64", "loong64",
        "mips64le", "ppc64le", "riscv64", "s390x",
    ]

    public var description: String { "\(os)/\(architecture)" + (variant.map { "/\($0)" } ?? "") }

    /// Whether it marks an entry that runs nowhere, such as a BuildKit attestation.
    package var isUnknown: Bool { os == "unknown" || architecture == "unknown" }

    /// The platform with the names that indexes use, normalized as in containerd. A default variant becomes
    /// nil.
    var normalized: Platform {
        var platform = self
        platform.os = os.lowercased() == "macos" ? "darwin" : os.lowercased()
        platform.variant = variant?.lowercased()
        if let number = platform.variant, number.first?.isNumber == true { platform.variant = "v" + number }
        switch architecture.lowercased() {
        case "i386": (platform.architecture, platform.variant) = ("386", nil)
        case "x86_64", "x86-64", "amd64":
            platform.architecture = "amd64"
            if platform.variant == "v1" { platform.variant = nil }
        case "aarch64", "arm64":
            platform.architecture = "arm64"
            if platform.variant == "v8" { platform.variant = nil }
        case "armhf": (platform.architecture, platform.variant) = ("arm", "v7")
        case "armel": (platform.architecture, platform.variant) = ("arm", "v6")
        case let other: platform.architecture = other
        }
        return platform
    }

    /// The platforms whose images run on this one, best first. A variant also runs all lower variants, and
    /// 64-bit ARM also runs 32-bit images (https://github.com/containerd/platforms, "platformVector").
    private var runnable: [Platform] {
        let own = normalized
        func others(_ architecture: String, _ variants: [String?]) -> [Platform] {
            variants.map { variant in
                var platform = own
                (platform.architecture, platform.variant) = (architecture, variant)
                return platform
            }
        }
        let level = own.variant.flatMap { Int($0.dropFirst().prefix { $0 != "." }) }
        switch own.architecture {
        case "amd64":
            return others(
                "amd64",
                (level ?? 1) > 1 ? (2...min(level ?? 2, 9)).reversed().map { "v\($0)" } + [nil] : [nil])
        case "arm": return others("arm", (5...max(5, min(level ?? 7, 8))).reversed().map { "v\($0)" })
        case "arm64":
            return (own.variant == nil ? [] : [own]) + others("arm64", [nil])
                + others("arm", ["v8", "v7", "v6", "v5"])
        default: return [own]
        }
    }

    /// Returns the index entries that a machine of this platform would select. A platform without a variant
    /// selects all variants.
    package func choice(of entries: [Descriptor]) -> [Descriptor] { choice(of: entries, by: \.platform) }

    package func choice<Entry>(of entries: [Entry], by platformOf: (Entry) -> Platform?) -> [Entry] {
        let known = entries.compactMap { entry in platformOf(entry).map { (entry, $0.normalized) } }
            .filter { $0.1.os == normalized.os && runs(on: $0.1.osVersion) }
        if normalized.variant == nil {
            let all = known.filter { $0.1.architecture == normalized.architecture }
            if !all.isEmpty { return all.map(\.0) }
        }
        for platform in runnable {
            let found = known.filter { _, offered in
                offered.architecture == platform.architecture
                    // An ARM image without a variant is made for v7.
                    && (offered.variant ?? (offered.architecture == "arm" ? "v7" : nil)) == platform.variant
            }
            if !found.isEmpty { return found.map(\.0) }
        }
        return []
    }

    /// Returns whether a Windows version has the wanted build. The last component is a patch level and is
    /// ignored.
    private func runs(on other: String?) -> Bool {
        guard let osVersion, let other else { return true }
        return osVersion.split(separator: ".").prefix(3) == other.split(separator: ".").prefix(3)
    }
}
