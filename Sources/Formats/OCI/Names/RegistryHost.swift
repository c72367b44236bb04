import Glibc
import Support

/// A registry's name as it appears in image names: a host with an optional port, such as `docker.io`,
/// `localhost:5000` or `[::1]:5000`. It is stored in lower case and compared byte for byte.
public struct RegistryHost: Hashable, Sendable, CustomStringConvertible {
    /// The default registry for names without a host.
    public static let dockerHub = RegistryHost(trusted: "docker.io")

    public let text: String

    /// - Throws: `RegistryNameError.host` for anything but a host name or address with an optional port.
    public init(_ text: some StringProtocol) throws(RegistryNameError) {
        let lower = text.lowercased()
        guard Self.isValid(lower) else { throw .host(String(lower.prefix(200))) }
        self.text = lower
    }

    /// Skips validation, for text that is a known name or is only compared with known names.
    package init(trusted text: String) { self.text = text }

    public var description: String { text }

    /// The form used in paths and image names that allow no colon: `corp.example_5000`.
    public var segment: String { text.replacing(":", with: "_") }

    private static func isValid(_ text: String) -> Bool {
        guard !text.isEmpty, text.utf8.count <= 255 else { return false }
        var host = text[...]
        if let end = text.lastIndex(of: "]") {
            guard text.hasPrefix("["),
                isAddress(String(text[..<end].dropFirst()))
            else { return false }
            let rest = text[text.index(after: end)...]
            return rest.isEmpty || rest.hasPrefix(":") && isPort(rest.dropFirst())
        }
        if let colon = text.firstIndex(of: ":") {
            guard isPort(text[text.index(after: colon)...]) else { return false }
            host = text[..<colon]
        }
        return host.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { label in
            !label.isEmpty && label.utf8.count <= 63 && label.first != "-" && label.last != "-"
                && label.utf8.allSatisfy { ASCII.isDigit($0) || (0x61...0x7A).contains($0) || $0 == 0x2D }
        }
    }

    private static func isAddress(_ text: String) -> Bool {
        var (six, four) = (in6_addr(), in_addr())
        // The system functions would ignore anything after a space or a NUL byte.
        return text.utf8.allSatisfy { $0 > 0x20 }
            && (inet_pton(AF_INET6, text, &six) == 1 || inet_aton(text, &four) != 0)
    }

    private static func isPort(_ text: Substring) -> Bool {
        text.utf8.count <= 5 && text.utf8.allSatisfy(ASCII.isDigit)
            && (1...65535).contains(Int(text) ?? 0)
    }
}

/// An error in parsing a registry, repository, tag or digest.
public enum RegistryNameError: Error, Equatable, CustomStringConvertible {
    case host(String)
    case repository(String)
    case tag(String)
    case digest(DigestError)
    /// Host and name together are longer than 255 bytes.
    case tooLong(Int)

    public var description: String {
        switch self {
        case .host(let text): "\(QuotedText(text)) is not a valid registry: expected host or host:port"
        case .repository(let text):
            "\(QuotedText(text)) is not a valid repository name: use lower-case letters and digits, separated by one of . _ __ or "
                + "dashes, in segments separated by /"
        case .tag(let text):
            "\(QuotedText(text)) is not a valid tag: use at most 128 letters, digits, _ . and -, not beginning with . or -"
        case .digest(let error): "\(error)"
        case .tooLong(let count):
            "the registry and repository name together have \(count) bytes; the limit is 255"
        }
    }
}
