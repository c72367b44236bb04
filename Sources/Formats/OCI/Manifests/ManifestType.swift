import Support

/// Determines a manifest's media type from upstream's `Content-Type` and from its contents. Bytes that could
/// be read as two kinds of manifest are rejected (GHSA-mc8v-mgrf-8f4m: one digest with two meanings).
package enum ManifestType {
    package struct Mismatch: Error, CustomStringConvertible {
        package let description: String
    }

    /// - Parameter told: the response's `Content-Type`.
    /// - Throws: `Mismatch` if the bytes are not a JSON object, or declare a different type than `told`.
    package static func of(_ bytes: [UInt8], told: String?) throws(Mismatch) -> String {
        guard let wire = Wire(bytes) else {
            throw Mismatch(description: "not a JSON object")
        }
        if wire.hasManifests, wire.hasLayers || wire.hasConfig {
            throw Mismatch(description: "it has the fields of both an index and an image manifest")
        }
        let told = told.map { essence($0) } ?? ""
        let own = wire.mediaType ?? ""
        guard MediaType.isManifest(told) else {
            // Servers that do not know about manifests label them as text, JSON or an octet stream.
            return own.isEmpty ? wire.kind ?? (told.isEmpty ? MediaType.octets : told) : own
        }
        guard own.isEmpty || own == told else {
            throw Mismatch(
                description:
                    "its Content-Type is \(told.prefix(100)), but its mediaType is \(own.prefix(100))")
        }
        return told
    }

    /// Returns the media type in lower case and without parameters.
    package static func essence(_ type: String) -> String {
        type.prefix { $0 != ";" }.filter { $0 != " " }.lowercased()
    }

    private struct Wire {
        var schemaVersion: Int64?
        var mediaType: String?
        var (hasManifests, hasLayers, hasConfig) = (false, false, false)

        init?(_ bytes: [UInt8]) {
            let isObject = JSONScanner.readObject(bytes) { key, value in
                switch key {
                case "schemaVersion": schemaVersion = value.integer()
                case "mediaType": mediaType = value.string()
                case "manifests": hasManifests = value.kind != .null
                case "layers": hasLayers = value.kind != .null
                case "config": hasConfig = value.kind != .null
                default: break
                }
            }
            guard isObject else { return nil }
        }

        var kind: String? {
            guard schemaVersion == 2 else { return schemaVersion == 1 ? MediaType.dockerSchema1Signed : nil }
            if hasManifests { return MediaType.index }
            return hasConfig ? MediaType.manifest : nil
        }
    }
}
