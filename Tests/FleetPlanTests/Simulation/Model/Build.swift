import FleetModel
import OCI
import Support

/// One image of the simulation. Its number determines its tag, and is below 64 so that a set of builds is a bit mask.
struct Build: Hashable, CustomStringConvertible {
    /// Each repository has the single tag `stable`.
    enum Tag: Int, CaseIterable { case till, kiosk, proxy }

    static let limit = 63

    private static let images: [Rollout.Image] = (0..<limit).compactMap { number in
        try? Rollout.Image(
            Repository(RegistryHost("registry.example"), RepositoryName("\(Build(number: number).tag)")),
            tag: OCI.Tag("stable"),
            digest: Digest(parsing: "sha256:" + String(repeating: "0", count: 62) + "\(number + 10)"),
            isPrivate: true)
    }

    let number: Int

    init(number: Int) { self.number = number }

    init(_ image: Rollout.Image) {
        let digits = image.digest.utf8
        let last = digits.index(before: digits.endIndex)
        number = Int(digits[digits.index(before: last)] - 48) * 10 + Int(digits[last] - 48) - 10
    }

    var tag: Tag { Tag(rawValue: number % 3) ?? .till }
    var image: Rollout.Image { Self.images[number] }
    var description: String { "\(tag)#\(number)" }

    /// The build that CI pushes to the same tag next. Nil if the numbers are used up.
    var successor: Build? { number + 3 < Self.limit ? Build(number: number + 3) : nil }
}

struct BuildSet: Hashable, CustomStringConvertible {
    private var mask: UInt64 = 0

    init() {}

    init(_ build: Build) { mask = 1 << UInt64(build.number) }

    init(_ images: [Rollout.Image]) {
        for image in images { insert(Build(image)) }
    }

    private init(mask: UInt64) { self.mask = mask }

    var count: Int { mask.nonzeroBitCount }
    var isEmpty: Bool { mask == 0 }
    var description: String { "\(elements)" }

    var elements: [Build] {
        var builds: [Build] = []
        var rest = mask
        while rest != 0 {
            builds.append(Build(number: rest.trailingZeroBitCount))
            rest &= rest - 1
        }
        return builds
    }

    subscript(tag: Build.Tag) -> Build? { elements.first { $0.tag == tag } }

    func contains(_ build: Build) -> Bool { contains(BuildSet(build)) }
    func contains(_ other: BuildSet) -> Bool { other.mask & ~mask == 0 }
    mutating func insert(_ build: Build) { self += BuildSet(build) }

    static func + (a: Self, b: Self) -> Self { Self(mask: a.mask | b.mask) }
    static func - (a: Self, b: Self) -> Self { Self(mask: a.mask & ~b.mask) }
    static func & (a: Self, b: Self) -> Self { Self(mask: a.mask & b.mask) }
    static func += (a: inout Self, b: Self) { a.mask |= b.mask }
    static func -= (a: inout Self, b: Self) { a.mask &= ~b.mask }
}

extension Rollout.Content {
    var builds: BuildSet { BuildSet(images) }

    /// - Parameter newestAllowed: adds settings whose policy denies the later builds of this one's tag.
    init(_ builds: [Build], newestAllowed: Build?) {
        self.init()
        images = builds.map(\.image)
        settings = newestAllowed.map { "\($0.number)" }
    }

    func isDenied(bySettings text: String) -> Bool {
        guard let allowed = Int(text).map(Build.init(number:)) else { return false }
        return builds[allowed.tag]?.number ?? 0 > allowed.number
    }
}
