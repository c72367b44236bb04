import OCI

extension NodeReport {
    private static let platformsTag = ReportSections.Tag(20)
    private static let platformLimit = 8
    private static let platformByteLimit = 32

    /// The platforms for which the node fetches releases, such as `linux/arm64`. Nil from release 0.5.0 and earlier.
    package var platforms: [String]? {
        get {
            guard let bytes = sections?[Self.platformsTag] else { return nil }
            let names = bytes.split(separator: UInt8(ascii: ",")).prefix(Self.platformLimit)
                .filter { $0.count <= Self.platformByteLimit && $0.allSatisfy(Self.isPlatformByte) }
                .compactMap { Platform(parsing: String(decoding: $0, as: UTF8.self))?.description }
            return names.isEmpty ? nil : names
        }
        set {
            let names = newValue?.prefix(Self.platformLimit).map(Self.shortName)
                .filter { $0.utf8.count <= Self.platformByteLimit }
            sections?[Self.platformsTag] = names.map { Array($0.joined(separator: ",").utf8) }
        }
    }

    private static func isPlatformByte(_ byte: UInt8) -> Bool {
        SiteIdentity.isNameByte(byte) || byte == UInt8(ascii: "/")
    }

    /// Leaves out the operating system if a reader infers it.
    private static func shortName(of platform: String) -> String {
        let short = String(platform.trimmingPrefix("linux/"))
        return Platform(parsing: short)?.description == platform ? short : platform
    }
}
