import ChunkStore
import HTTPFront
import Support

/// The result of a lookup for a caller that needs the content in the store instead of in a response.
package struct OpenedContent: Sendable {
    package enum Body: Sendable {
        case complete(StoredObject)
        case downloading(BodyHead, Download.Subscription)
    }

    package struct Completion: Sendable {
        package var size: Int64 = 0
        package var bytes: [UInt8] = []
        /// False if the store refused the download.
        package var isStored = true
    }

    package let body: Body
    package let access: Visibility
    /// The name under which the content is stored. Nil for a list or record that was composed for the caller.
    package let name: ReferenceName?
    package var stale: Staleness?
    /// Whether the caller may keep reading if the rest turns out to be private.
    package var includesPrivate = true

    package init(_ opened: FetchCoordinator.Opened, as name: ReferenceName) {
        self.name = name
        switch opened {
        case .cached(let reference, let object): (body, access) = (.complete(object), reference.access)
        case .streaming(let head, let subscription, _):
            (body, access) = (.downloading(head, subscription), head.isPrivate ? .private : .public)
        }
    }

    package init(_ content: NamedContent, stale: Staleness?) {
        self.init(.cached(content.reference, content.object), as: content.reference.name)
        self.stale = stale
    }

    package init(_ bytes: [UInt8], access: Visibility) {
        body = .complete(
            StoredObject(digest: Digest(of: bytes), size: Int64(bytes.count), body: .bytes(bytes)))
        (self.access, name) = (access, nil)
    }

    /// The size of content that is still being fetched, if it is known.
    package var pendingSize: Int64? { if case .downloading(let head, _) = body { head.total } else { nil } }

    /// Waits until a download is committed, or until cached content is verified.
    /// - Parameter limit: the number of bytes to return.
    package func complete(keeping limit: Int64 = 0, progress: (Int64) -> Void = { _ in }) async throws
        -> Completion
    {
        switch body {
        case .complete(let object):
            if await object.comparison?.passes() == false {
                throw StoreError.damaged(object.digest, what: "the cached file does not match its digest")
            }
            if case .recipe(let reader) = object.body {
                _ = try await Self.read(RecipeBody(reader, range: 0..<object.size), keeping: 0) { _ in }
            }
            let bytes = limit > 0 ? try await object.read(0..<min(limit, object.size)) : []
            progress(object.size)
            return Completion(size: object.size, bytes: bytes)
        case .downloading(let head, let subscription):
            // A download that the store refuses advances only as fast as its slowest reader.
            let reader = DownloadReader(
                subscription, head: head, range: nil, includesPrivate: includesPrivate)
            var completion = try await Self.read(reader, keeping: limit, progress)
            completion.isStored = try await subscription.download.waitForCommit()
            return completion
        }
    }

    private static func read(_ body: some BodyProducer, keeping limit: Int64, _ progress: (Int64) -> Void)
        async throws -> Completion
    {
        var completion = Completion()
        while let part = try await body.next() {
            try Task.checkCancellation()
            if completion.size < limit {
                completion.bytes += try await part.bytes(0..<min(part.byteCount, limit - completion.size))
            }
            completion.size += part.byteCount
            progress(part.byteCount)
        }
        return completion
    }
}
