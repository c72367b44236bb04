import PullThrough
import Support

/// The rules for sharing checksum database references with peers.
package struct SumDBNames: NameSharing {
    package let prefix = "sumdb/"

    package init() {
    }

    package func kind(of name: ReferenceName) -> SharedName {
        name.text.contains("/lookup/") || name.text.contains("/tile/") ? .immutable : .own
    }
}
