import NIOCore
import Support

/// Lends an open file's descriptor to NIO, which expects to own the descriptors it sends from. It keeps the
/// file open until the region has been sent. The descriptor is not duplicated, because `sendfile` with an
/// offset does not change the shared file position.
final class SendHandle {
    private let file: OpenFile
    private let handle: NIOFileHandle

    init(_ file: OpenFile) {
        self.file = file
        handle = NIOFileHandle(_deprecatedTakingOwnershipOfDescriptor: file.descriptor)
    }

    /// Returns ownership of the descriptor to `file`, which closes it when its last reference is released.
    /// This fails only if ownership was already taken, which no other code does.
    deinit { _ = try? handle.takeDescriptorOwnership() }

    func region(_ range: Range<Int64>) -> FileRegion {
        FileRegion(
            fileHandle: handle, readerIndex: Int(range.lowerBound), endIndex: Int(range.upperBound))
    }
}
