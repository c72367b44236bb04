import Glibc
import Gossip

/// The `[node]` section.
package struct NodeSettings: Sendable, Equatable {
    /// The display name; if empty, the host name is used.
    package var name = ""
    /// The absolute path of the data directory.
    package var dataDirectory: String
    /// Never empty.
    package var listen = [ListenAddress.standard]

    /// The name shown for this node; nil if none is configured and the host name is not a valid node name.
    package var shownName: String? {
        if !name.isEmpty { return name }
        var buffer = [CChar](repeating: 0, count: 256)
        guard gethostname(&buffer, buffer.count - 1) == 0 else { return nil }
        let host = buffer.withUnsafeBufferPointer { $0.baseAddress.map { String(cString: $0) } ?? "" }
        return MemberRecord.isName(host) ? host : nil
    }
}

extension NodeSettings: KeyedSection {
    package static let tableName = "node"

    package static var keys: [SectionKey<Self>] {
        [
            SectionKey("name", \.name, .string, on: .restart),
            SectionKey("data_dir", \.dataDirectory, on: .restart) { section, key, fallback in
                section.read(key, .path, or: nil) ?? fallback
            },
            SectionKey("listen", \.listen, .addresses, on: .restart),
        ]
    }

    init(_ section: SectionReader, environment: [String: String]) {
        self.init(dataDirectory: DefaultDataDirectory.standard(environment) ?? "")
        read(section)
        if dataDirectory.isEmpty {
            section.refuse("data_dir", "has no default because HOME is not set; set it to a directory")
        }
        if !name.isEmpty, !MemberRecord.isName(name) {
            section.refuse(
                "name", "must be at most 63 letters, digits, dots and dashes, such as \"edge-oslo\"")
        }
    }
}

extension SettingKind where Value == [ListenAddress] {
    static var addresses: SettingKind {
        SettingKind<ListenAddress>.address.list(orNone: "must list at least one address")
    }
}
