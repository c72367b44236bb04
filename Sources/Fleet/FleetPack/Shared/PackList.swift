import FleetModel
import GoModule
import OCI
import Support

/// The images and module files of a revision, by the positions with which a pack names them.
package struct PackList: Sendable {
    /// Equal for revisions that list the same names in the same order.
    package let id: UInt64
    let content: Rollout.Content

    package init(_ content: Rollout.Content) {
        self.content = content
        let names = content.images.map(\.text) + content.files.map(\.name)
        id = Digest(of: Array(names.joined(separator: "\n").utf8)).abbreviation
    }

    func image(at position: Int) -> ImageReference? {
        content.images.indices.contains(position) ? content.images[position].reference : nil
    }

    func file(at position: Int) -> ModuleFile? {
        guard content.files.indices.contains(position) else { return nil }
        return (try? ReferenceName(content.files[position].name)).flatMap { ModuleFile($0) }
    }
}
