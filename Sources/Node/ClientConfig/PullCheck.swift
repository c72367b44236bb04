import Access
import HTTPFront
import NodeTrust
import OCI
import RegistryCore
import Support
import Synchronization

/// The node's side of the client script's final check (docs/reference/client-script.md#the-final-check). It serves a
/// built-in image and Go module from memory, and tells the script whether a client has requested a tag. A successful
/// pull alone would not show that, because the client may have fallen back to a head office, which has the image too.
package final class PullCheck: Sendable {
    package static let path = ClientSetupInfo.path + "/check"
    private static let module = "edgenode.invalid/check"
    private static let tagLimit = 1024

    /// The most recently served tags and module versions, oldest first.
    private let served = Mutex<[String]>([])

    package init() {}

    /// Adds the check's routes, and puts the image in front of the registry, so that its pulls are not counted.
    package func adding(to routes: [Router.Route]) -> [Router.Route] {
        routes.map { route in
            route.path == "/v2/" ? route.wrapped { ImageResponder(registry: $0, check: self) } : route
        } + [
            Router.Route(
                .exact(PullCheck.path), about: "whether the built-in image was pulled",
                QueryResponder(check: self)),
            Router.Route(
                .prefix("/edgenode.invalid/"), about: "built-in Go module", ModuleResponder(check: self)),
        ]
    }

    private func record(_ tag: String) {
        served.withLock { tags in
            if tags.count == Self.tagLimit { tags.removeFirst() }
            tags.append(tag)
        }
    }

    private struct QueryResponder: Responder {
        let check: PullCheck

        func respond(to request: Request) -> Answer {
            if let refusal = request.readOnlyRefusal { return refusal }
            let tag = QueryFields(request.query).values("tag").first ?? ""
            let isServed = check.served.withLock { $0.contains(tag) }
            return .now(
                .text(.ok, isServed ? "served" : "not served", headers: ["Cache-Control": "no-store"]))
        }
    }

    private struct ImageResponder: Responder {
        private static let suffix = Array("/\(BuiltInImage.repository)".utf8)

        let registry: any Responder
        let check: PullCheck

        func takesUpload(_ method: HTTPMethod, _ target: String) -> Bool {
            !Self.matches(target) && registry.takesUpload(method, target)
        }

        func publicFile(at target: UnsafeRawBufferPointer) -> PublicFile? { registry.publicFile(at: target) }

        func respond(to request: Request) -> Answer {
            guard Self.matches(request.target) else { return registry.respond(to: request) }
            var response: Response
            do throws(RegistryError) {
                let content = try self.content(for: request)
                response = Response(
                    status: .ok, headers: RegistryResponses.headers(content.digest, type: content.type),
                    body: .array(content.bytes))
                response.headers["Cache-Control"] = "no-store"
            } catch {
                response = error.response
            }
            RegistryResponses.finish(&response.headers, namespace: nil)
            return .now(response)
        }

        /// Whether the repository precedes the last two segments. Cache hits run through this.
        private static func matches(_ target: String) -> Bool {
            var target = target
            return target.withUTF8 { bytes in
                let slash = UInt8(ascii: "/")
                guard let last = bytes.lastIndex(of: slash), let end = bytes[..<last].lastIndex(of: slash)
                else { return false }
                return bytes[..<end].suffix(suffix.count).elementsEqual(suffix)
            }
        }

        private func content(for request: Request) throws(RegistryError) -> BuiltInImage.Content {
            guard request.method == .get || request.method == .head else {
                throw RegistryError(
                    .methodNotAllowed, .unsupported,
                    "\(BuiltInImage.repository) is reserved for the built-in image; use another name",
                    headers: ["Allow": "GET, HEAD"])
            }
            let image = BuiltInImage.shared
            switch try RegistryRequest(target: request.target, query: request.query).endpoint {
            case .manifest(.tag(let tag)) where !tag.text.hasPrefix("sha256-"):
                check.record(tag.text)
                return image.index
            case .manifest(.digest(let digest)), .blob(let digest):
                guard let content = image.content(digest) else { break }
                return content
            case .referrers: return image.referrers
            default: break
            }
            throw RegistryError(.notFound, .manifestUnknown, "the built-in image has no such content")
        }
    }

    /// Serves the files that `go list -m` requests, for every version `v0.0.0-TAG`.
    private struct ModuleResponder: Responder {
        let check: PullCheck

        func respond(to request: Request) -> Answer {
            if let refusal = request.readOnlyRefusal { return refusal }
            let prefix = "/\(PullCheck.module)/@v/v0.0.0-"
            let parts = request.target.dropFirst(prefix.count).split(separator: ".")
            guard request.target.hasPrefix(prefix), parts.count == 2, let tag = try? Tag(parts[0]),
                ["info", "mod"].contains(parts[1])
            else { return .now(.text(.notFound, "the built-in module has no such file")) }
            check.record(tag.text)
            let text = parts[1] == "mod" ? "module \(PullCheck.module)" : #"{"Version":"v0.0.0-\#(tag)"}"#
            return .now(.text(.ok, text, headers: ["Cache-Control": "no-store"]))
        }
    }
}
