import Support

extension Bucket {
    private static let (partSize, partLimit): (Int64, Int64) = (8 << 20, 10_000)

    /// Uploads an object of any size. It appears whole or not at all.
    /// - Parameter read: returns a range of the object. It is called concurrently.
    /// - Returns: the object's ETag.
    @discardableResult
    package func put(
        _ key: String, size: Int64, read: @escaping @Sendable (Range<Int64>) async throws -> [UInt8]
    ) async throws -> String? {
        let length = max(Self.partSize, (size + Self.partLimit - 1) / Self.partLimit)
        @Sendable func send(part: Int64, _ query: Signer.Fields) async throws -> String? {
            func send() async throws -> String? {
                let bytes = try await read(part * length..<min(size, (part + 1) * length))
                let response = try await self.send(Call(verb: "PUT", key: key, query: query, body: bytes))
                _ = try? await response.body.whole()
                return response.metadata.entityTag
            }
            // Small objects do not queue behind the parts of large ones.
            return size > 1 << 20 ? try await partSlots.withPermit(send) : try await send()
        }
        guard size > length else { return try await send(part: 0, [:]) }
        guard
            let id = XMLFragment(
                try await whole(Call(verb: "POST", key: key, query: ["uploads": ""], body: [])))["UploadId"]
        else { throw invalid("upload ID") }
        do {
            let parts = try await Array(0..<(size + length - 1) / length).concurrentMap(atOnce: 4) { part in
                let tag = try await send(part: part, ["partNumber": "\(part + 1)", "uploadId": id])
                guard let tag, !tag.contains(where: "<&".contains) else { throw self.invalid("ETag") }
                return "<Part><PartNumber>\(part + 1)</PartNumber><ETag>\(tag)</ETag></Part>"
            }
            let list = Array("<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>".utf8)
            let reply = XMLFragment(
                try await whole(Call(verb: "POST", key: key, query: ["uploadId": id], body: list)))
            guard let result = reply.elements("CompleteMultipartUploadResult").first else {
                throw BucketError(.unavailable, "\(location): the server did not complete an upload")
            }
            return result["ETag"]
        } catch {
            // The parts of an abandoned upload stay until it is aborted.
            Task { _ = try? await whole(Call(verb: "DELETE", key: key, query: ["uploadId": id])) }
            throw error
        }
    }
}
