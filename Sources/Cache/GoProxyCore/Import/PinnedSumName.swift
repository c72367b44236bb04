import GoModule
import Support

/// The reference name of a pinned checksum, `gosum/<module>@<version>.zip`, and the file that the checksum
/// belongs to.
package struct PinnedSumName: Hashable, Sendable {
    package let file: ModuleFile
    package let name: ReferenceName

    /// Returns nil if `name` is not the name of a pin.
    package init?(_ name: ReferenceName) {
        guard name.text.hasPrefix(PinnedSums.prefix),
            let plain = try? ReferenceName("go/" + name.text.dropFirst(PinnedSums.prefix.count)),
            let file = ModuleFile(plain), file.kind != .info
        else { return nil }
        self.file = file
        self.name = name
    }

    /// Creates the pin name for a file. Returns nil for files without a checksum.
    package init?(of file: ModuleFile) {
        guard file.kind != .info,
            let name = try? ReferenceName(PinnedSums.prefix + file.name.text.dropFirst(3))
        else { return nil }
        self.file = file
        self.name = name
    }
}
