import Deflate
import Support

/// A `BlobSource` whose bytes should have a known digest.
protocol VerifiableBlobSource: BlobSource {
    var digest: Digest { get }
}

/// A `BlobSource` that reads a blob's file. Reads block.
struct FileBlobSource: VerifiableBlobSource {
    let digest: Digest
    let size: Int64
    let file: OpenFile
    let files: any FileSystem

    /// - Throws: `StoreError.damaged` when the file is too short or the disk cannot read it.
    func read(_ range: Range<Int64>) throws -> [UInt8] {
        do {
            let bytes = try files.read(range, of: file)
            if bytes.count == range.count { return bytes }
        } catch {
            guard case .file(let cause) = error, cause.isDamage else { throw error }
            throw StoreError.damaged(digest, what: "\(cause)")
        }
        throw StoreError.damaged(digest, what: "its file is truncated")
    }
}

extension VerifiableBlobSource {
    /// Hashes the whole file. `pace` receives the size of each read; if it returns false, the result is nil.
    func actualDigest(pace: (Int) -> Bool) throws -> Digest? {
        var hasher = PieceHasher(digest.algorithm)
        return try hash(0..<size, into: &hasher, pace: pace) ? hasher.finalize() : nil
    }

    /// Feeds a range to `hasher`. Returns false if `pace` stopped it.
    func hash(_ range: Range<Int64>, into hasher: inout PieceHasher, pace: (Int) -> Bool = { _ in true })
        throws -> Bool
    {
        var offset = range.lowerBound
        while offset < range.upperBound {
            let bytes = try read(offset..<min(offset + (1 << 20), range.upperBound))
            bytes.withUnsafeBytes { hasher.update($0) }
            offset += Int64(bytes.count)
            guard pace(bytes.count) else { return false }
        }
        return true
    }
}
