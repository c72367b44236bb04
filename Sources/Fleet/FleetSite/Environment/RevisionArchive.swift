import FleetModel
import Glibc
import Support

import class FoundationEssentials.FileManager

/// The signed lists of a rollout's earlier revisions, with which a node proves the target of a rollback to a neighbor
/// that has never had it. Each is a file `NAME.ID.revision`. They are optional, so failures are ignored. All methods block.
struct RevisionArchive: Sendable {
    private static let suffix = ".revision"

    let directory: String

    private func path(_ name: String, _ id: UInt64) -> String { "\(directory)/\(name).\(id)\(Self.suffix)" }

    func list(of name: String, withRevision id: UInt64) -> SignedRollout? {
        guard let bytes = try? StateFile(path(name, id)).read(),
            let signed = try? SignedRollout(parsing: bytes)
        else { return nil }
        return signed.rollout.name == name && signed.revision(withID: id) != nil ? signed : nil
    }

    func add(_ signed: SignedRollout, forRevision id: UInt64) {
        try? StateFile(path(signed.rollout.name, id)).write(signed.bytes)
    }

    /// Keeps the list that is about to be replaced, and deletes those that are no longer needed.
    /// - Parameter file: the list's file. A second link to it takes no space on a full disk.
    func retire(_ signed: SignedRollout, at file: String, keeping ids: Set<UInt64>) {
        let name = signed.rollout.name
        for id in ids where signed.revision(withID: id) != nil { _ = link(file, path(name, id)) }
        for entry in (try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []
        where entry.hasPrefix("\(name).") && entry.hasSuffix(Self.suffix) {
            guard let id = UInt64(entry.dropFirst(name.count + 1).dropLast(Self.suffix.count)),
                !ids.contains(id)
            else { continue }
            unlink(path(name, id))
        }
    }
}

extension SignedRollout {
    /// Returns the list's own revision or the released one that it contains, if one has this `id`.
    func revision(withID id: UInt64) -> Rollout? {
        guard !rollout.removed else { return nil }
        return [rollout, rollout.releasedRevision].compactMap(\.self).first { $0.id == id }
    }
}
