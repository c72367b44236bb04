import ChunkStore
import Foundation
import PullThrough
import Support
import Testing

@testable import ZoneCopies

@Suite struct NameKeysTests {
    private struct Images: NameSharing {
        let prefix = "oci/"

        func kind(of name: ReferenceName) -> SharedName { name.text.contains("@") ? .link : .mutable }
    }

    /// A name is private if it contains "secret".
    private func references(_ names: [String]) throws -> [Reference] {
        try names.map { name in
            Reference(
                name: try ReferenceName(name), digest: Digest(of: "layer".utf8), size: 5,
                learned: .distantPast,
                checked: .distantPast, origin: .imported, verified: .verified,
                access: name.contains("secret") ? .private : .public)
        }
    }

    @Test(arguments: [
        (["oci/a@1"], ["oci/b@1"], true, true),
        (["oci/a@1"], ["oci/secret@1"], true, false),
        (["oci/a@1", "oci/a:v1"], ["oci/a@1"], true, false),
        (["oci/a@1", "oci/a:v1"], ["oci/b@1", "oci/a:v1"], true, true),
        (["oci/a@1", "oci/secret@1"], ["oci/a@1"], true, false),
        (["oci/secret@1"], ["oci/secret@1"], true, true),
        (["oci/secret@1"], ["oci/secret@1"], false, false),
        (["hosted/a"], ["hosted/a"], true, false),
    ])
    func aNeighborReplacesABlobOnlyUnderAllItsNames(
        own: [String], theirs: [String], mayHavePrivate: Bool, isReplaced: Bool
    ) throws {
        let keys = NameKeys(names: SharedNames([Images()]))
        let served = keys.served(by: try references(theirs), includesPrivate: mayHavePrivate)
        #expect(served.isSuperset(of: keys.needed(by: try references(own))) == isReplaced)
    }
}
