import ChunkStore
import Gossip
import Support

/// A bundle whose signer is trusted and whose manifest has been verified.
struct BundleFile: Sendable {
    let file: OpenFile
    let head: BundleHead
    let manifest: BundleManifest
    /// The file's length, which may be less than the bundle's.
    let byteCount: Int64
    private let offsets: [Int64]

    /// Reads the header, checks that its signer is trusted, and only then reads the manifest. Blocks.
    /// - Throws: `BundleError`, or `CommandFailure` naming the signer's key if it is not trusted.
    init(_ file: OpenFile, trusting keys: [NodeID]) throws {
        self.file = file
        byteCount = file.byteCount
        head = try BundleHead(
            parsing: try file.bytes(at: 0, count: Int(min(byteCount, Int64(BundleHead.maximumByteCount)))))
        guard let signer = try? NodeID(parsing: head.key) else { throw BundleError.malformedHead("the key") }
        guard keys.contains(signer) else {
            throw CommandFailure(
                .noPermission,
                "the bundle is signed by the untrusted key \(signer); nothing was imported. If the key belongs to the "
                    + "expected node (run edgenode key there), add it to import.trusted_keys or pass "
                    + "--trust \(signer)")
        }
        guard signer.isValid(head.signature, of: head.signedBytes) else {
            throw BundleError.badSignature(key: head.key)
        }
        let start = Int64(head.byteCount)
        guard byteCount - start >= head.manifestSize else {
            throw BundleError.cutShort(
                "only \(byteCount - start) of the manifest's \(head.manifestSize) bytes are present")
        }
        let bytes = try file.bytes(at: start, count: Int(head.manifestSize))
        guard Digest(of: bytes) == head.manifestDigest else { throw BundleError.badManifest(key: head.key) }
        manifest = try BundleManifest(parsing: bytes)
        let content = start + head.manifestSize
        offsets = manifest.offsets.map { content + $0 }
    }

    /// Returns the bytes of an object, or nil if the object was omitted or the file is truncated before its
    /// end.
    func slice(_ index: Int) -> FileSlice? { manifest.objects[index].deltaSize == nil ? stored(index) : nil }

    /// Returns the delta that stands for an object, unless the file is truncated before its end.
    func delta(_ index: Int) -> FileSlice? { manifest.objects[index].deltaSize == nil ? nil : stored(index) }

    private func stored(_ index: Int) -> FileSlice? {
        let object = manifest.objects[index]
        let end = offsets[index] + object.storedSize
        guard !object.isAbsent, end <= byteCount else { return nil }
        return FileSlice(file: file, range: offsets[index]..<end)
    }

    /// The full length of the bundle, according to its header and manifest.
    var announcedByteCount: Int64 { Int64(head.byteCount) + head.manifestSize + manifest.contentSize }
}
