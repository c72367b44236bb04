/// The text of a hosts file, divided into the lines of `edgenode-hosts.service` and all others.
struct HostsEntries {
    private struct Line {
        /// With the line feed, if there is one.
        let bytes: ArraySlice<UInt8>
        /// The address and the names, if the line has the service's comment.
        var marked: (address: String, names: [String])?
    }

    /// The comment of each line of the service. Other programs may change the white space around it, and add to it.
    /// The unit's `ExecStopPost` has the same text.
    private static let marker = "kept by edgenode-hosts.service"
    private static let markerWords = words(of: ArraySlice(marker.utf8))
    private static let lineFeed = UInt8(ascii: "\n")
    private static let commentSign = UInt8(ascii: "#")

    /// The service's addresses, by host name.
    private(set) var own: [String: [String]] = [:]
    /// The names of the user's entries, in lower case.
    private(set) var otherNames: Set<String> = []
    private var lines: [Line] = []

    /// - Parameter registries: the service's names in a line into which another program has merged several names.
    init(parsing text: [UInt8], registries: Set<String> = []) {
        var rest = text[...]
        while !rest.isEmpty {
            let end = rest.firstIndex(of: Self.lineFeed).map { $0 + 1 } ?? rest.endIndex
            var line = Line(bytes: rest[..<end])
            rest = rest[end...]
            let fields = line.bytes.prefix { $0 != Self.commentSign }
            let words = Self.words(of: fields)
            let names = words.dropFirst().map { $0.lowercased() }
            let isMarked = !names.isEmpty && Self.hasMarker(line.bytes.dropFirst(fields.count))
            if isMarked { line.marked = (words[0], Array(words.dropFirst())) }
            for name in names {
                if isMarked, names.count == 1 || registries.contains(name) {
                    own[name, default: []].append(words[0])
                } else {
                    otherNames.insert(name)
                }
            }
            lines.append(line)
        }
    }

    /// Returns the file's text with these addresses as the service's entries. Lines that are right stay as they are.
    func text(with addresses: [String: [String]]) -> [UInt8] {
        var missing = addresses
        var text: [UInt8] = []
        for line in lines {
            guard let (address, names) = line.marked else {
                text += line.bytes
                continue
            }
            if names.count == 1, let index = missing[names[0].lowercased()]?.firstIndex(of: address) {
                missing[names[0].lowercased()]?.remove(at: index)
                text += line.bytes
            } else if names.count > 1 {
                let users = names.filter { otherNames.contains($0.lowercased()) }
                if !users.isEmpty { text += "\(address) \(users.joined(separator: " "))\n".utf8 }
            }
        }
        let added = missing.sorted { $0.key < $1.key }.flatMap { name, addresses in
            addresses.flatMap { "\($0) \(name) # \(Self.marker)\n".utf8 }
        }
        // Removing the entries must restore a file that does not end with a line feed.
        return text.isEmpty || text.last == Self.lineFeed ? text + added : added + text
    }

    private static func hasMarker(_ comment: ArraySlice<UInt8>) -> Bool {
        words(of: comment) { $0 == commentSign || $0 == UInt8(ascii: ",") || $0 == UInt8(ascii: ";") }
            .contains(markerWords)
    }

    private static func words(of text: ArraySlice<UInt8>, orAt isSeparator: (UInt8) -> Bool = { _ in false })
        -> [String]
    {
        text.split { $0 <= UInt8(ascii: " ") || isSeparator($0) }.map { String(decoding: $0, as: UTF8.self) }
    }
}
