/// `GET /api/v1/fetch/PATH` stores the content at `/PATH` and sends only the progress, as lines with a number of bytes
/// each. The last line is `end`.
package enum FetchRoute {
    package static let path = "/api/v1/fetch/"
    package static let contentType = "application/vnd.edgenode.progress"
    /// A request header. With the value `client`, the download does not yield to those of clients.
    package static let priorityHeader = "Edgenode-Priority"
}
