import ChunkStore
import HTTPFront
import OCI
import PullThrough
import Support

/// Builds the responses for manifests, blobs and lists.
package enum RegistryResponses {
    package static func headers(_ digest: Digest, type: String?, stale: Staleness? = nil) -> Headers {
        var headers = Headers()
        // Peers, bundles and the stores of earlier releases can supply any type.
        let type = type ?? MediaType.octets
        headers.add(
            "Content-Type", type == MediaType.octets || MediaType.isJSON(type) ? type : "application/json")
        headers.add("Docker-Content-Digest", "\(digest)")
        headers.add("ETag", "\"\(digest)\"")
        stale?.mark(&headers)
        return headers
    }

    /// Adds the headers that every registry response carries.
    package static func finish(_ headers: inout Headers, namespace: String?) {
        headers.add("Docker-Distribution-Api-Version", "registry/2.0")
        if let namespace { headers.add("OCI-Namespace", namespace) }
    }

    /// Returns the response for a cached manifest or blob.
    /// - Parameter digest: the digest to report, or nil for the digest of the bytes.
    package static func cached(
        _ object: StoredObject, as digest: Digest? = nil, type: String?, request: Request,
        stale: Staleness? = nil
    ) -> Response {
        StoredBody.response(
            object, headers: headers(digest ?? object.digest, type: type, stale: stale), request: request)
    }

    package static func json(_ value: some Encodable, headers: Headers = [:]) -> Response {
        json(RegistryJSON.encode(value), type: "application/json", headers: headers)
    }

    package static func tags(
        _ tags: [String], hasMore: Bool, _ page: Pagination, _ admitted: AdmittedRequest,
        stale: Staleness? = nil
    ) -> Response {
        struct Tags: Encodable {
            let name: String
            let tags: [String]
        }
        var headers = Headers()
        stale?.mark(&headers)
        if hasMore, let last = tags.last {
            headers.add(
                "Link",
                page.link(path: admitted.request.target, after: last, namespace: admitted.asked.namespace))
        }
        return json(Tags(name: admitted.asked.path, tags: tags), headers: headers)
    }

    package static func referrers(_ descriptors: [Descriptor], headers: Headers) -> Response {
        json(ReferrersIndex(descriptors).bytes, type: MediaType.index, headers: headers)
    }

    private static func json(_ bytes: [UInt8], type: String, headers: Headers) -> Response {
        var headers = headers
        headers["Content-Type"] = type
        return Response(status: .ok, headers: headers, body: .array(bytes))
    }
}

extension Staleness {
    package var warning: String {
        "served from cache, may be stale: \(outage ?? "revalidation is in progress")"
    }

    /// Marks a response as stale. containerd shows the text of a 299 warning to users (OCI distribution
    /// specification 1.1, "Warnings").
    package func mark(_ headers: inout Headers) {
        headers.add("Age", String(seconds))
        headers.add("Warning", "299 - " + HeaderText.quoted(warning, limit: 300))
    }
}
