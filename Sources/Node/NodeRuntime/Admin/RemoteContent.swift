import FoundationEssentials
import GoModule
import OCI
import Prefetch
import Support

/// The `ContentService` of a running node, for commands. The node applies the rights of the client's login.
struct RemoteContent: ContentService {
    fileprivate let client: NodeClient
    fileprivate let unreachable = Watched(NodeClient.Unreachable?.none)

    func ensure(
        _ content: ContentID, as _: Caller, options: FetchOptions, progress: @Sendable (Int64) -> Void
    )
        async throws(ContentFailure) -> StoredContent
    {
        let limit: Int64 =
            switch content {
            case .blob, .go(.zip): options.byteLimit
            case .manifest: Manifest.limit
            case .go: 16 << 20
            }
        let answer = try await get(content.requestTarget, keeping: limit, options, progress: progress)
        return StoredContent(
            size: answer.size, bytes: Array(answer.body.prefix(Int(limit))),
            warning: answer.warning.map { header in String(header.drop { $0 != "\"" }.dropFirst().dropLast())
            })
    }

    func tags(of repository: Repository, options: FetchOptions) async throws(ContentFailure) -> [String] {
        struct List: Decodable { var tags: [String]? }
        let body = try await get(repository.requestTarget("tags/list"), keeping: 64 << 20, options).body
        guard let list = try? JSONDecoder().decode(List.self, from: Data(body)) else {
            throw ContentFailure(.invalid, "the response is not a valid list of tags")
        }
        return list.tags ?? []
    }

    func referrers(of digest: Digest, in repository: Repository, options: FetchOptions)
        async throws(ContentFailure) -> [Descriptor]
    {
        var (found, room) = ([Descriptor](), ImageGraph.Limits.referrerListBytes)
        var next: String? = repository.requestTarget("referrers/\(digest)")
        while let target = next {
            let page = try await get(target, keeping: room, options)
            room -= page.size
            next = page.link.map { link in String(link.dropFirst().prefix { $0 != ">" }) }
            guard room > 0, next?.hasPrefix("/v2/") ?? true, let index = try? Manifest(parsing: page.body)
            else {
                throw ContentFailure(
                    .invalid, "the response is not a valid list of the image's referrers (signatures, SBOMs)")
            }
            found += index.manifests
        }
        return found
    }

    /// - Parameter limit: the number of bytes that are needed. If it is zero, only the progress is transferred.
    private func get(
        _ target: String, keeping limit: Int64, _ options: FetchOptions, progress: (Int64) -> Void = { _ in }
    ) async throws(ContentFailure) -> NodeClient.Answer {
        var headers = options.headers
        if target.contains("/manifests/") { headers += MediaType.manifests.map { ("Accept", $0) } }
        if !client.isRemote { headers.append((FetchRoute.priorityHeader, "client")) }
        let answer: NodeClient.Answer
        do {
            if limit == 0,
                let report = try await client.fetch(
                    target, headers: headers, received: { progress(Int64($0)) })
            {
                answer = report
            } else {
                // Allow for any link speed. The node itself reports a stalled upstream.
                answer = try await client.get(
                    target, headers: headers, keeping: max(Int(limit), 64 << 10), timeout: .hours(24 * 7),
                    parts: { progress(Int64($0.count)) })
            }
        } catch let error as NodeClient.Unreachable {
            unreachable.update { $0 = error }
            throw ContentFailure(.cancelled, error.reason)
        } catch {
            let reason = (error as? NodeClient.Interrupted)?.reason ?? "\(error)"
            var failure = ContentFailure(.unavailable, "the response was interrupted: \(reason)")
            failure.isInterruption = true
            throw failure
        }
        guard answer.status == 200 else {
            throw ContentFailure(receivedStatus: answer.status, body: answer.body)
        }
        return answer
    }
}

extension NodeClient {
    /// Runs `body` with the node's content service.
    /// - Throws: `Unreachable` if `body` fails because the node cannot be reached.
    package func withContent<Value>(_ body: (any ContentService) async throws -> Value) async throws -> Value
    {
        let content = RemoteContent(client: self)
        do { return try await body(content) } catch { throw content.unreachable.value ?? error }
    }
}

extension ContentID {
    /// The request path and query.
    package var requestTarget: String {
        switch self {
        case .manifest(let repository, let reference): repository.requestTarget("manifests/\(reference)")
        case .blob(let repository, let digest): repository.requestTarget("blobs/\(digest)")
        case .go(let request): "/" + request.path
        }
    }
}

extension Repository {
    /// The registry goes in the path if it has the form of a host name, which gives the most helpful errors.
    fileprivate func requestTarget(_ resource: String) -> String {
        ImageReference.isHost(registry.text)
            ? "/v2/\(self)/\(resource)" : "/v2/\(name)/\(resource)?ns=\(registry)"
    }
}
