/// The reason why a file is not a valid or supported bundle (Sources/Hosted/bundle-format.md).
public enum BundleError: Error, Equatable, CustomStringConvertible {
    case notABundle
    /// Written by a newer edgenode.
    case otherVersion(String)
    case malformedHead(String)
    /// The signature does not match the key in the header.
    case badSignature(key: String)
    /// The manifest does not have the digest that was signed.
    case badManifest(key: String)
    /// The manifest is correctly signed but malformed. Line 0 refers to the manifest as a whole.
    case malformedManifest(line: Int, String)
    case tooLarge(String)
    /// The file ends before the manifest does.
    case cutShort(String)

    public var description: String {
        switch self {
        case .notABundle: "not a bundle: the file does not begin with \"\(BundleHead.magic)\""
        case .otherVersion(let text):
            "the bundle has format \(text.debugDescription), but this version reads up to \(BundleHead.versions.upperBound): "
                + "use the edgenode version that wrote it, or a newer one"
        case .malformedHead(let what): "the bundle header is corrupt: \(what)"
        case .badSignature(let key):
            "the bundle signature by \(key) is invalid: the header or signature was altered; nothing was imported"
        case .badManifest(let key):
            "the bundle manifest is not the one that \(key) signed: it was altered or is corrupt; nothing was imported"
        case .malformedManifest(0, let what): "invalid bundle manifest: \(what)"
        case .malformedManifest(let line, let what): "invalid bundle manifest, line \(line): \(what)"
        case .tooLarge(let what): "the bundle is too large: \(what)"
        case .cutShort(let what): "the bundle is truncated: \(what); copy it again"
        }
    }
}
