import ChunkStore
import FoundationEssentials
import HostedLog
import OCI
import Replication
import Selectors
import StatusReport
import Support

extension ReplicatedContent {
    /// Resolves the literal name of a stored repository, tag or manifest, even if its registry is not configured.
    package func target(named text: String) -> ContentTarget? {
        let word = TextDecoding.word(text)
        let name =
            ["oci/", "oci://", "oci:", "docker://"].lazy.compactMap(word.removing(prefix:)).first ?? word
        guard let slash = name.firstIndex(of: "/") else { return nil }
        let end = name[slash...].firstIndex { $0 == ":" || $0 == "@" } ?? name.endIndex
        let group = HostedGroup.repository(String(name[..<end]))
        guard hosted.read({ $0.uses.isUsed(by: group) }), let repository = group.repository else {
            return nil
        }
        guard end < name.endIndex else { return .repository(repository) }
        let reference = name[(name.lastIndex(of: "@") ?? end)...].dropFirst()
        return (try? ManifestReference(parsing: reference)).map { .manifest(repository, $0) }
    }

    /// Returns when a hosted tag, manifest or module version was deleted, or nil if no deletion is on record.
    func deletionTime(of target: ContentTarget) -> Date? {
        let key: HostedKey
        switch target {
        case .manifest(let repository, .tag(let tag)): key = .tag(repository: "\(repository)", tag.text)
        case .manifest(let repository, .digest(let digest)):
            key = .manifest(repository: "\(repository)", digest)
        case .version(let module): key = .module("\(module)")
        case .repository, .module: return nil
        }
        let time = hosted.read { $0.exists(key) ? nil : $0.record(key)?.winner?.time }
        return time.map { Date(milliseconds: $0) }
    }
}
