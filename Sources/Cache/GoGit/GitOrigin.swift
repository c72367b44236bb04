import GoModule
import Support

/// The `Origin` field of a version's `.info`, in the go command's format.
struct GitOrigin: Encodable {
    private struct Info: Encodable {
        let version: String
        let time: String
        let origin: GitOrigin

        enum CodingKeys: String, CodingKey {
            case version = "Version"
            case time = "Time"
            case origin = "Origin"
        }
    }

    private let system = "git"
    private let url: String
    private let folder: String?
    private let hash: String
    private let ref: String?

    enum CodingKeys: String, CodingKey {
        case system = "VCS"
        case url = "URL"
        case folder = "Subdir"
        case hash = "Hash"
        case ref = "Ref"
    }

    /// The `.info` of a version.
    static func info(of revision: GitRevision, _ module: GitModule) -> [UInt8] {
        let info = Info(
            version: revision.version.text, time: CommitTime(revision.commit.time).text,
            origin: GitOrigin(revision, module))
        return (try? JSONCoding.encode(info)) ?? []
    }

    private init(_ revision: GitRevision, _ module: GitModule) {
        url = module.clone.remote.text
        folder = module.module.folder.isEmpty ? nil : module.module.folder
        hash = revision.commit.hash.text
        ref = revision.ref
    }
}
