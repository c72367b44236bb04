import Foundation
import GoModule
import NIOCore
import OCI
import Prefetch
import ProxyFront
import Support

/// Sends the request for each item and interprets the node's response.
extension WarmRun {
    /// - Parameter received: called with the size of each part of the body as it arrives.
    func ask(_ item: Item, received: (Int) -> Void) async throws -> Outcome {
        var limit = 64 << 10
        // Bypass a "not found" that may have been cached just before the content was published.
        var headers = [("Cache-Control", "no-cache")]
        switch item {
        case .module(.named(let path, let query)):
            return try await resolve(path, query, item, headers, received: received)
        case .module(.news(let path)):
            try await note(newsOf: path, headers)
            return .noted
        case .module: limit = 16 << 20
        case .image(.manifest), .image(.referrer), .image(.companion):
            limit = Int(Manifest.limit)
            headers += MediaType.manifests.map { ("Accept", $0) }
        case .image(.referrers): limit = 64 << 20
        case .image(.blob), .image(.foreign): break
        }
        var remote: NodeClient.Answer?
        switch item {
        case .image(.blob), .image(.foreign), .module(.file):
            if client.isRemote {
                remote = try await client.fetch(item.target, headers: headers, received: received)
            }
        default: break
        }
        // Allow for any link speed. The node itself reports a stalled upstream.
        let answer =
            if let remote { remote } else {
                try await client.get(
                    item.target, headers: headers, keeping: limit, timeout: .hours(24 * 7), received: received
                )
            }
        guard answer.status == 200 else { return Self.refusal(of: item, answer) }
        func file(_ content: String) -> File {
            File(name: "\(item)", content: content, bytes: answer.size)
        }
        switch item {
        case .image(.blob(_, let digest, _)), .image(.foreign(_, let digest, _, _)):
            return .came(file("\(digest)"))
        case .image(.referrers(let repository, _)):
            guard let index = try? Manifest(parsing: answer.body) else {
                return .unknown(
                    item,
                    reason: "the response is not a valid list of the image's referrers (signatures, SBOMs)")
            }
            return .referrers(repository, index.manifests)
        case .image(.referrer(let image)), .image(.companion(let image)):
            do throws(ManifestError) {
                let manifest = try Manifest(parsing: answer.body)
                return .referrer(file("\(Self.digest(of: answer, image))"), image.repository, manifest)
            } catch {
                return .failed(item, reason: "\(error)")
            }
        case .module(.file(let module, let kind)): return .came(file("go/\(module).\(kind.rawValue)"))
        case .image(.manifest(let image)):
            if case .tag = image.manifest, pins?.wasPinned(image) == true {
                report(.failed("\(item) is pinned and was not updated; unpin it to update it"))
            } else if let warning = answer.warning {
                let reason = warning.drop { $0 != "\"" }
                report(.failed("\(item) was served from the cache and may be outdated: \(reason)"))
            }
            do throws(ManifestError) {
                let digest = Self.digest(of: answer, image)
                return .manifest(file("\(digest)"), image, try Manifest(parsing: answer.body), digest)
            } catch {
                return .failed(item, reason: "\(error)")
            }
        case .module(.graph(let module, let whole, let root)):
            do {
                // Comments may be in any encoding.
                let text = String(decoding: answer.body, as: UTF8.self)
                let requirements = try GoModFile(parsing: text, isDependency: true)
                return .graph(
                    file("go/\(module).mod"), requirements, module, whole: whole, root: root)
            } catch {
                return .failed(item, reason: "fetched, but its requirements cannot be parsed: \(error)")
            }
        case .module(.named), .module(.news), .module(.sum): return .noted
        }
    }

    /// Resolves a name to a version. If no module has that path, it may be a package, so its parent paths are
    /// tried.
    private func resolve(
        _ path: ModulePath, _ query: VersionQuery?, _ item: Item, _ headers: [(String, String)],
        received: (Int) -> Void
    ) async throws -> Outcome {
        var path = path
        var refusal: Outcome?
        while true {
            let answer = try await client.get(
                WarmList.Item.named(path, query).target, headers: headers, keeping: 1 << 20,
                timeout: .hours(24), received: received)
            if answer.status == 200 {
                guard let info = VersionInfo(parsing: answer.body),
                    let version = try? ModuleVersion(info.version)
                else {
                    return .failed(item, reason: "the response contains no version")
                }
                return .resolved(ModuleIdentity(path: path, version: version))
            }
            refusal = refusal ?? .failed(item, reason: "\(answer.status)\(errorSuffix(of: answer.body))")
            guard [404, 410].contains(answer.status) else { return refusal ?? .noted }
            // A static file proxy supports neither `@latest` nor `v1`. For both, the go command falls back to
            // the version list.
            if let newest = try await newest(of: path, query, headers) {
                return .resolved(ModuleIdentity(path: path, version: newest))
            }
            guard let slash = path.text.lastIndex(of: "/"),
                let parent = try? ModulePath(String(path.text[..<slash]))
            else { return refusal ?? .noted }
            path = parent
        }
    }

    /// Makes the node fetch a module's version list and the retractions of its latest version.
    private func note(newsOf path: ModulePath, _ headers: [(String, String)]) async throws {
        guard let newest = try await newest(of: path, nil, headers) else { return }
        let module = ModuleIdentity(path: path, version: newest)
        _ = try await client.get(WarmList.Item.file(module, .mod).target, timeout: .hours(1))
    }

    /// Returns the latest version in the module's version list.
    /// - Parameter query: a version prefix such as `v1`, or nil for all versions.
    private func newest(
        of path: ModulePath, _ query: VersionQuery?, _ headers: [(String, String)]
    ) async throws -> ModuleVersion? {
        let list = try await client.get(
            WarmList.Item.news(path).target, headers: headers, timeout: .hours(1))
        return list.status == 200 ? VersionList.newest(in: list.body, beginningWith: query?.text) : nil
    }

    /// Returns the digest under which the store has the response body.
    private static func digest(of answer: NodeClient.Answer, _ image: ImageReference) -> Digest {
        Digest(image.digest?.algorithm ?? .sha256, of: answer.body)
    }

    /// Interprets an error response.
    private static func refusal(of item: Item, _ answer: NodeClient.Answer) -> Outcome {
        let said = "\(answer.status)\(errorSuffix(of: answer.body))"
        switch item {
        case .image(.companion): return .absent
        // A module that the database has no record of is not verified by clients either.
        case .module(.sum) where answer.status == 404: return .noted
        case .image(.referrers):
            // A client that may pull the image but not its referrers gets the same response from the
            // registry.
            return [401, 403, 404].contains(answer.status) ? .absent : .unknown(item, reason: said)
        case .image(.foreign(_, _, _, let location)):
            return .failed(
                item,
                reason:
                    "the registry does not have this layer, and clients fetch it from \(location) (\(said))")
        default: return .failed(item, reason: said)
        }
    }
}
