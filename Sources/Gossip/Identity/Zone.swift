import Support

/// A label for a node's location, such as a site, a rack or a floor. Nodes in the same zone are close to each
/// other.
///
/// A zone has 1 to 63 characters: lower-case letters, digits, `.` and `-`. It begins and ends with a letter
/// or a digit.
public struct Zone: Hashable, Comparable, Sendable, CustomStringConvertible {
    public struct Malformed: Error, Equatable, CustomStringConvertible {
        public let text: String
        public var description: String {
            "\"\(text.prefix(80))\" is not a valid zone: use 1 to 63 lower-case letters, digits, \".\" and \"-\", "
                + "beginning and ending with a letter or a digit"
        }
    }

    public static let byteLimit = 63
    public static let standard = Zone(trusted: "default")

    public let text: String

    public init(_ text: String) throws(Malformed) {
        let bytes = Array(text.utf8)
        func isLetterOrDigit(_ byte: UInt8?) -> Bool {
            byte.map { (0x61...0x7a).contains($0) || (0x30...0x39).contains($0) } ?? false
        }
        guard bytes.count <= Self.byteLimit, isLetterOrDigit(bytes.first), isLetterOrDigit(bytes.last),
            bytes.allSatisfy({ isLetterOrDigit($0) || $0 == 0x2e || $0 == 0x2d })
        else { throw Malformed(text: text) }
        self.text = text
    }

    private init(trusted text: String) { self.text = text }

    package init(from reader: inout WireReader) throws(WireError) {
        let text = try reader.readText(limit: Self.byteLimit)
        do { try self.init(text) } catch { throw .malformed("\(error)") }
    }

    public static func < (left: Zone, right: Zone) -> Bool { left.text < right.text }

    public var description: String { text }
}

/// The permissions beyond serving public content that a node's certificate grants. Unknown bits are
/// preserved.
public struct Roles: OptionSet, Hashable, Sendable, CustomStringConvertible {
    public let rawValue: UInt16

    public init(rawValue: UInt16) { self.rawValue = rawValue }

    /// The node may receive private content from peers.
    public static let `private` = Roles(rawValue: 1)
    /// The node's statement about a mutable name is trusted on its own while upstream is unreachable.
    public static let resolver = Roles(rawValue: 2)
    /// Members accept the rollouts that the node signs, and report to it.
    public static let rollout = Roles(rawValue: 4)
    /// Members get their TLS certificates from the node.
    public static let issuer = Roles(rawValue: 8)
    /// The members of the node's zone trust its statements about mutable names. Unlike the roles above, it has
    /// no name, because an invitation grants it by default.
    public static let trustedInZone = Roles(rawValue: 16)
    /// The invitation withheld `trustedInZone`, so the node is not trusted even in a zone of two.
    public static let untrustedInZone = Roles(rawValue: 32)

    private static let all: [(name: String, role: Roles)] = [
        ("private", .private), ("resolver", .resolver), ("rollout", .rollout), ("issuer", .issuer),
    ]
    public static let knownNames = all.map(\.name)

    /// - Returns: nil if any name is not in `knownNames`.
    public init?(names: [String]) {
        var roles: Roles = []
        for name in names {
            guard let known = Self.all.first(where: { $0.name == name }) else { return nil }
            roles.insert(known.role)
        }
        self = roles
    }

    public var names: [String] { Self.all.filter { contains($0.role) }.map(\.name) }

    public var description: String { names.isEmpty ? "none" : names.joined(separator: ", ") }
}
