package import Support

/// What a client pulls as a whole: an image or a module version.
package enum ContentUnit: Hashable, Sendable {
    case tag(repository: String, String)
    /// An image that is requested by its digest.
    case digest(repository: String, Digest)
    /// `path@version`
    case module(String)
    /// The go.mod of `path@version`, for a version that only the module graph needs.
    case goMod(String)

    /// The name as `edgenode ls` shows it. A go.mod is named as in a go.sum.
    package var name: String {
        switch self {
        case .tag(let repository, let tag): "\(repository):\(tag)"
        case .digest(let repository, let digest): "\(repository)@\(digest)"
        case .module(let name): name
        case .goMod(let name): name + "/go.mod"
        }
    }

    package var isImage: Bool {
        switch self {
        case .tag, .digest: true
        case .module, .goMod: false
        }
    }
}
