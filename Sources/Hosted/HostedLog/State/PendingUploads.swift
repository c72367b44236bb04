import Support

/// The uploaded blobs that no manifest has listed since their upload.
package struct PendingUploads: Sendable {
    package struct Upload: Sendable {
        package let repository: String
        package let blob: HostedBlob
        /// In milliseconds since 1970.
        package let time: Int64
    }

    private var uploads: [Digest: [Upload]] = [:]

    package var all: [Upload] { uploads.values.flatMap { $0 } }

    package func contains(_ digest: Digest) -> Bool { uploads[digest] != nil }

    package func contains(_ digest: Digest, in repository: String) -> Bool {
        uploads[digest]?.contains { $0.repository == repository } ?? false
    }

    mutating func add(_ upload: Upload) {
        remove(upload.blob.digest, from: upload.repository)
        uploads[upload.blob.digest, default: []].append(upload)
    }

    mutating func remove(_ digest: Digest, from repository: String) {
        guard let rest = uploads[digest]?.filter({ $0.repository != repository }) else { return }
        uploads[digest] = rest.isEmpty ? nil : rest
    }
}
