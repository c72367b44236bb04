import HTTPFront
import NIOPosix

/// Serves the vulnerability database to anyone, because it is public and govulncheck sends no credentials.
package struct DatabaseResponder: Responder {
    package static let path = "/vulndb/"

    private let mirror: DatabaseMirror

    package init(_ mirror: DatabaseMirror) { self.mirror = mirror }

    package func respond(to request: Request) -> Answer {
        guard request.method == .get || request.method == .head else {
            return .now(
                .text(.methodNotAllowed, "only GET and HEAD are allowed", headers: ["Allow": "GET, HEAD"]))
        }
        guard let files = mirror.files.value else {
            return .now(
                .text(
                    .notFound,
                    "this node has no vulnerability database; set vulndb.enabled, and see edgenode status"))
        }
        let name = String(request.target.dropFirst(Self.path.count))
        return .later {
            guard let body = try? await NIOThreadPool.singleton.runIfActive({ files.body(of: name) }) else {
                return .text(.notFound, "not found")
            }
            let type = name.hasSuffix(".json") ? "application/json" : "application/octet-stream"
            return Response(
                status: .ok, headers: ["Content-Type": type, "Cache-Control": "no-cache"], body: .bytes(body)
            )
        }
    }
}
