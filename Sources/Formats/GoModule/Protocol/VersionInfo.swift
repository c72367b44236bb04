import Support

/// The contents of an `.info` or `@latest` file (https://go.dev/ref/mod, "GOPROXY protocol").
package struct VersionInfo: Decodable, Equatable {
    package var version: String

    /// - Returns: nil unless the bytes are a JSON object with a version.
    package init?(parsing bytes: [UInt8]) {
        guard let info = try? JSONCoding.decode(Self.self, from: bytes) else { return nil }
        self = info
    }

    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: JSONCoding.Key.self)
        // The go command also accepts `version`, and some proxies use that spelling.
        let key = fields.allKeys.filter { $0.stringValue.lowercased() == "version" }.min { a, _ in
            a.stringValue == "Version"
        }
        version = try fields.decode(String.self, forKey: key ?? JSONCoding.Key(stringValue: "Version"))
    }

    /// Builds an `.info` file.
    /// - Parameters:
    ///   - version: a valid version, which needs no escaping.
    ///   - time: the commit time in RFC 3339 format, if it is known.
    package static func bytes(version: String, time: String? = nil) -> [UInt8] {
        let time = time.map { #","Time":"\#($0)""# } ?? ""
        return Array(#"{"Version":"\#(version)"\#(time)}"#.utf8)
    }
}
