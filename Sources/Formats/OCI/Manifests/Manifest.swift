import Support

/// The parsed contents of a manifest or index. The original bytes are stored and served unchanged (OCI image
/// specification 1.1, "Image Manifest" and "Image Index"; also Docker's schema 2).
public struct Manifest: Sendable, Equatable {
    /// The maximum size of a manifest in bytes; the specification requires at least 4 MiB.
    public static let limit: Int64 = 8 << 20
    /// The media type that the manifest declares, if any.
    public var mediaType: String?
    public var artifactType: String?
    /// An image's configuration.
    public var config: Descriptor?
    public var layers: [Descriptor]
    /// An index's entries.
    public var manifests: [Descriptor]
    public var subject: Descriptor?
    public var annotations: Annotations
    /// The number of entries, layers and configurations without a valid digest, which cannot be requested.
    package let unreadable: Int
    /// Whether the JSON has the fields of some kind of manifest, unlike an arbitrary object that a gateway
    /// may send in place of a registry.
    package let isSubstantial: Bool
    /// Whether the JSON has a list of manifests, even an empty one.
    package let isIndex: Bool

    /// - Throws: `ManifestError` if the bytes are not a manifest.
    public init(parsing bytes: some Collection<UInt8>) throws(ManifestError) {
        var wire = Wire()
        guard JSONScanner.readObject(Array(bytes), { wire.read($0, &$1) }) else {
            throw ManifestError("not a JSON object")
        }
        if let name = wire.mistyped {
            throw ManifestError("the field \(QuotedText(name)) has the wrong type")
        }
        let blobs = wire.layers ?? wire.fsLayers ?? wire.artifactBlobs ?? Wire.List()
        (mediaType, artifactType, annotations) = (wire.mediaType, wire.artifactType, wire.annotations)
        (config, subject) = (wire.config, wire.subject)
        (layers, manifests) = (blobs.descriptors, wire.manifests?.descriptors ?? [])
        unreadable = blobs.unreadable + (wire.manifests?.unreadable ?? 0) + (wire.isConfigUnreadable ? 1 : 0)
        isSubstantial =
            wire.mediaType.map { MediaType.isManifest($0) || Self.artifacts.contains($0) } ?? false
            || wire.fields.contains("schemaVersion") && wire.fields.count > 1
        isIndex = wire.fields.contains("manifests")
    }

    /// The media types that artifacts used before they were stored as image manifests (OCI image
    /// specification 1.1.0-rc2, ORAS).
    private static let artifacts = [
        "application/vnd.oci.artifact.manifest.v1+json",
        "application/vnd.cncf.oras.artifact.manifest.v1+json",
    ]

    /// The descriptors that a pull may request next: the entries, configuration and layers, but not the
    /// subject.
    public var children: [Descriptor] { manifests + (config.map { [$0] } ?? []) + layers }
}

/// An error in parsing a manifest.
public struct ManifestError: Error, Equatable, CustomStringConvertible {
    public let reason: String

    package init(_ reason: String) { self.reason = String(reason.prefix(500)) }

    public var description: String { "invalid manifest: \(reason)" }
}

/// The fields of a manifest. If a field occurs twice, the last one wins, as in clients written in Go.
private struct Wire {
    struct List {
        var descriptors: [Descriptor] = []
        var unreadable = 0
    }

    /// The fields that identify a manifest of any kind, including Docker's schema 1.
    private static let telling: Set = ["schemaVersion", "config", "layers", "manifests", "fsLayers"]

    var mediaType: String?
    var artifactType: String?
    var config: Descriptor?
    var isConfigUnreadable = false
    var layers: List?
    /// The layers in Docker's schema 1.
    var fsLayers: List?
    /// The blobs of a legacy artifact manifest.
    var artifactBlobs: List?
    var manifests: List?
    var subject: Descriptor?
    var annotations: Annotations = [:]
    /// The identifying fields that are present, whatever their value: Go encodes an empty list as null.
    var fields: Set<String> = []
    /// The first field whose value has the wrong JSON type.
    var mistyped: String?

    mutating func read(_ key: String, _ value: inout JSONScanner) {
        if Self.telling.contains(key) { fields.insert(key) }
        switch key {
        case "mediaType": mediaType = has(.string, key, &value) ? value.string() : nil
        case "artifactType": artifactType = has(.string, key, &value) ? value.string() : nil
        case "config":
            let isNull = value.kind == .null
            config = Descriptor(&value)
            isConfigUnreadable = config == nil && !isNull
        case "layers": layers = list(key, &value)
        case "fsLayers": fsLayers = list(key, &value)
        case "blobs": artifactBlobs = list(key, &value)
        case "manifests": manifests = list(key, &value)
        case "subject": subject = Descriptor(&value)
        case "annotations": annotations = Annotations(&value)
        default: break
        }
    }

    private mutating func has(_ kind: JSONScanner.Kind, _ key: String, _ value: inout JSONScanner) -> Bool {
        let found = value.kind
        if found != kind, found != .null { mistyped = mistyped ?? key }
        return found == kind
    }

    private mutating func list(_ key: String, _ value: inout JSONScanner) -> List? {
        guard has(.array, key, &value) else { return nil }
        var list = List()
        value.array { element in
            if let descriptor = Descriptor(&element) {
                list.descriptors.append(descriptor)
            } else {
                list.unreadable += 1
            }
        }
        return list
    }
}

extension Descriptor {
    /// The node never downloads from these URLs; it only needs to know whether there are any.
    private static let urlLimit = 64

    /// Parses leniently, like Go clients: missing or invalid fields are treated as empty, and only the digest
    /// must be valid.
    fileprivate init?(_ value: inout JSONScanner) {
        var (digest, blobSum, mediaType, artifactType): (String?, String?, String?, String?)
        var (size, platform, urls) = (Int64(0), Platform?.none, [String]())
        var annotations: Annotations = [:]
        value.object { key, value in
            switch key {
            case "digest": digest = value.string()
            case "blobSum": blobSum = value.string()
            case "mediaType": mediaType = value.string()
            case "artifactType": artifactType = value.string()
            case "size": size = max(0, value.integer() ?? 0)
            case "platform": platform = Platform(entry: &value)
            case "annotations": annotations = Annotations(&value)
            case "urls":
                urls = []
                value.array { if urls.count < Self.urlLimit, let url = $0.string() { urls.append(url) } }
            default: break
            }
        }
        guard let text = digest ?? blobSum, let digest = try? Digest(parsing: text) else { return nil }
        self.init(
            mediaType: mediaType ?? MediaType.octets, digest: digest, size: size, platform: platform,
            artifactType: artifactType, annotations: annotations, urls: urls)
    }
}

extension Platform {
    /// Parses the platform of an image configuration.
    package init?(configuration bytes: [UInt8]) {
        let platform = bytes.withUnsafeBufferPointer { text in
            var scanner = JSONScanner(text)
            return Platform(entry: &scanner)
        }
        guard let platform else { return nil }
        self = platform
    }

    fileprivate init?(entry value: inout JSONScanner) {
        var (os, architecture, variant, version): (String?, String?, String?, String?)
        value.object { key, value in
            let text = value.string()
            let nonEmpty = text?.isEmpty == false ? text : nil
            switch key {
            case "os": os = nonEmpty
            case "architecture": architecture = nonEmpty
            case "variant": variant = nonEmpty
            case "os.version": version = text
            default: break
            }
        }
        guard let architecture else { return nil }
        self.init(os: os ?? "linux", architecture: architecture, variant: variant)
        osVersion = version
    }
}

extension MemoryBudget {
    /// The budget for image manifests that clients are pushing.
    package static let pushedManifests = MemoryBudget(capacity: 3 * Manifest.limit)
}
