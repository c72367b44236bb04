/// The media types that the node distinguishes.
public enum MediaType {
    public static let index = "application/vnd.oci.image.index.v1+json"
    public static let manifest = "application/vnd.oci.image.manifest.v1+json"
    public static let dockerList = "application/vnd.docker.distribution.manifest.list.v2+json"
    public static let dockerManifest = "application/vnd.docker.distribution.manifest.v2+json"
    public static let dockerSchema1 = "application/vnd.docker.distribution.manifest.v1+json"
    public static let dockerSchema1Signed = "application/vnd.docker.distribution.manifest.v1+prettyjws"
    public static let octets = "application/octet-stream"

    /// The types that the node requests from upstream when no client specifies the types that it accepts.
    public static let manifests = [index, manifest, dockerList, dockerManifest]

    /// Whether a manifest may be served with this type: it is a single JSON type, which no browser renders.
    package static func isJSON(_ type: String) -> Bool {
        if isManifest(type) || type == "application/json" { return true }
        // Browsers ignore what follows a semicolon, and use the last type of a list.
        return type.hasPrefix("application/") && type.hasSuffix("+json")
            && type.utf8.allSatisfy { (0x21...0x7e).contains($0) && !",;(".utf8.contains($0) }
    }

    /// Whether content of this type lists other manifests.
    public static func isIndex(_ type: String) -> Bool { type == index || type == dockerList }

    /// Whether content of this type is a manifest of any kind.
    public static func isManifest(_ type: String) -> Bool {
        isIndex(type) || [manifest, dockerManifest, dockerSchema1, dockerSchema1Signed].contains(type)
    }
}
