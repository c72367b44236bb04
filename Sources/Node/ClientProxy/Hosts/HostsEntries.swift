import Glibc
import Support

/// The text of /etc/hosts, divided into the lines of `edgenode-hosts.service` and all others.
struct HostsEntries: Equatable {
    static let path = "/etc/hosts"
    /// The end of each line of the service. The unit's `ExecStopPost` has the same text.
    private static let marker = " # kept by edgenode-hosts.service"

    /// The service's addresses, by host name.
    private(set) var own: [String: [String]] = [:]
    /// The names in the other lines, in lower case.
    private(set) var otherNames: Set<String> = []
    /// The other lines, byte for byte.
    private var otherText: [UInt8] = []

    init(parsing text: [UInt8]) {
        var rest = text[...]
        while !rest.isEmpty {
            let end = rest.firstIndex(of: UInt8(ascii: "\n")) ?? rest.endIndex
            let line = rest[..<end]
            let words = Self.words(of: line)
            if line.reversed().starts(with: Self.marker.utf8.reversed()), words.count == 2 {
                own[words[1], default: []].append(words[0])
            } else {
                otherNames.formUnion(words.dropFirst())
                otherText += rest.prefix(line.count + 1)
            }
            rest = rest.dropFirst(line.count + 1)
        }
    }

    /// Reads /etc/hosts. Blocks.
    static func read() throws(TextFileError) -> HostsEntries {
        HostsEntries(parsing: try TextFile(path).bytes)
    }

    /// Tells the service that a program may need the entries. The service watches who opens the file, but programs
    /// that are written in Go open it only after a change.
    static func noteUse() {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        if descriptor >= 0 { close(descriptor) }
    }

    /// Returns the file's text with these addresses as the service's entries. They come first, so that removing them
    /// restores a file that does not end with a line feed.
    func text(with addresses: [String: [String]]) -> [UInt8] {
        let lines = addresses.sorted { $0.key < $1.key }.flatMap { name, addresses in
            addresses.map { "\($0) \(name)\(Self.marker)\n" }
        }
        return Array(lines.joined().utf8) + otherText
    }

    private static func words(of line: ArraySlice<UInt8>) -> [String] {
        line.prefix { $0 != UInt8(ascii: "#") }.split { $0 <= UInt8(ascii: " ") }.map {
            String(decoding: $0, as: UTF8.self).lowercased()
        }
    }
}
