import OCI
import Support
import Upstream

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// Paginated lists. They are bounded in elements and bytes, and never continue at another location.
extension RegistryConnection {
    private static let elementsAtMost = 1_000_000
    /// The maximum total number of pages without new elements.
    private static let idlePagesAtMost = 100
    private static let pageLimit: Int64 = 32 << 20
    private static let pageSize = 1000

    package func tags(
        of repository: RepositoryName, as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> RegistryList<String> {
        let ask = UpstreamRegistryRequest(
            kind: .list, repository: repository, resource: "tags/list", query: "n=\(Self.pageSize)",
            limit: Self.pageLimit,
            accept: ["application/json"])
        let reply = try await reply(to: ask, as: identity)
        let tags = try await pages(of: ask, from: reply) { bytes in
            (try? JSONDecoder().decode(TagPage.self, from: Data(bytes)))?.tags
        } unlinked: { page in
            // `Link` is optional in the specification, so a full page without one may not be the last.
            guard page.count == Self.pageSize, let last = page.last, (try? Tag(last)) != nil else {
                return nil
            }
            return "?n=\(Self.pageSize)&last=\(last)"
        }
        // Invalid tags cannot be requested.
        return RegistryList(
            tags.filter { (try? Tag($0)) != nil }, access: reply.access, origin: reply.endpoint.upstream.name)
    }

    package func referrers(
        of digest: Digest, in repository: RepositoryName, as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> RegistryList<Descriptor> {
        let ask = UpstreamRegistryRequest(
            kind: .list, repository: repository, resource: "referrers/\(digest)", limit: Self.pageLimit,
            accept: [MediaType.index])
        let reply: Reply
        do throws(UpstreamFailure) {
            reply = try await self.reply(to: ask, as: identity)
        } catch {
            guard lacksReferrers(error) else { throw error }
            return try await fallback(of: digest, in: repository, as: identity)
        }
        // All pages share the limit of one page, because they are kept in memory as one list.
        var left = Self.pageLimit
        let found = try await pages(of: ask, from: reply) { bytes -> [Descriptor]? in
            left -= Int64(bytes.count)
            return left < 0 ? nil : Self.index(bytes)?.manifests
        }
        return RegistryList(found, access: reply.access, origin: reply.endpoint.upstream.name)
    }

    /// Returns whether a failure means that the registry lacks the referrers API, rather than denying access
    /// or being unreachable. ghcr.io redirects to a web page, and Artifactory responds 406.
    private func lacksReferrers(_ failure: UpstreamFailure) -> Bool {
        guard case .refused(let refusal) = failure else {
            if case .unusable = failure { return true }
            return false
        }
        if refusal.landing != nil, !endpoints.contains(where: { refusal.isOf($0.upstream) }) { return true }
        return (400..<500).contains(refusal.status) && ![401, 403, 429].contains(refusal.status)
            || refusal.status == 501
    }

    /// Reads the fallback tag used by registries without a referrers endpoint. If the tag is missing, there
    /// are no referrers (OCI distribution specification 1.1, "Referrers Tag Schema").
    private func fallback(
        of digest: Digest, in repository: RepositoryName, as identity: UpstreamIdentity
    ) async throws(UpstreamFailure) -> RegistryList<Descriptor> {
        let tag = "\(digest.algorithm.rawValue.prefix(32))-\(digest.hex.prefix(64))"
        let ask = UpstreamRegistryRequest(
            kind: .manifest, repository: repository, resource: "manifests/\(tag)", limit: Manifest.limit,
            accept: [MediaType.index])
        do throws(UpstreamFailure) {
            let reply = try await reply(to: ask, as: identity)
            let upstream = reply.endpoint.upstream.name
            let bytes = try await reply.answer.body.whole()
            guard let manifest = try? Manifest(parsing: bytes), manifest.isSubstantial || manifest.isIndex
            else {
                throw .unusable(
                    upstream: upstream, reason: "the referrers tag \(tag) does not point to a valid manifest")
            }
            // GitLab interprets the tag as a digest and returns the subject itself.
            let isList = manifest.isIndex && Digest(digest.algorithm, of: bytes) != digest
            return RegistryList(isList ? manifest.manifests : [], access: reply.access, origin: upstream)
        } catch {
            guard error.isNotFound else { throw error }
            return try await noReferrers(of: digest, in: repository, as: identity, refusal: error)
        }
    }

    /// Returns an empty list with the visibility of its subject, because registries also use 404 to hide a
    /// repository.
    /// - Parameter refusal: the error to throw if the subject is missing too. A HEAD response has no body
    ///   that identifies its sender.
    private func noReferrers(
        of digest: Digest, in repository: RepositoryName, as identity: UpstreamIdentity,
        refusal: UpstreamFailure
    ) async throws(UpstreamFailure) -> RegistryList<Descriptor> {
        let ask = UpstreamRegistryRequest(
            kind: .head, repository: repository, resource: "manifests/\(digest)", limit: Manifest.limit,
            accept: MediaType.manifests)
        let reply: Reply
        do throws(UpstreamFailure) { reply = try await self.reply(to: ask, as: identity) } catch {
            throw error.isNotFound ? refusal : error
        }
        reply.answer.body.cancel()
        return RegistryList(
            [], access: reply.answer.metadata.isOfContent ? reply.access : .private,
            origin: reply.endpoint.upstream.name)
    }

    /// Returns nil unless the bytes are an index. A gateway's error message is a JSON object too.
    private static func index(_ bytes: [UInt8]) -> Manifest? {
        (try? Manifest(parsing: bytes)).flatMap { $0.isIndex ? $0 : nil }
    }

    /// Returns the elements of the first page and of all following pages.
    /// - Parameters:
    ///   - read: returns a page's elements, or nil if the page is invalid.
    ///   - unlinked: guesses the link to the next page if a page has none.
    private func pages<Element: Hashable>(
        of request: UpstreamRegistryRequest, from first: Reply, _ read: ([UInt8]) -> [Element]?,
        unlinked: ([Element]) -> String? = { _ in nil }
    ) async throws(UpstreamFailure) -> [Element] {
        let endpoint = first.endpoint
        let name = endpoint.upstream.name
        var answer = first.answer
        let location = request.request(
            at: endpoint.upstream.base, namespace: nil, as: parentName(of: request.repository)
        ).url
        var asked: Set = [location]
        var (elements, seen, idle) = ([Element](), Set<Element>(), 0)
        // A registry that linked no next page may not understand the request for one.
        var isGuessed = false
        while true {
            guard let found = read(try await answer.body.whole()) else {
                if isGuessed { return elements }
                throw .unusable(upstream: name, reason: "failed to parse the list \(request.path)")
            }
            let before = elements.count
            for element in found where seen.insert(element).inserted { elements.append(element) }
            let link = LinkHeader.next(in: answer.metadata.links)
            guard let target = link ?? (elements.count > before ? unlinked(found) : nil) else {
                return elements
            }
            guard let next = LinkHeader.page(target, of: location) else {
                throw .unusable(
                    upstream: name,
                    reason: "the next-page link of \(request.path) has no valid query string")
            }
            idle += elements.count == before ? 1 : 0
            guard asked.insert(next).inserted, idle <= Self.idlePagesAtMost else {
                throw .unusable(upstream: name, reason: "the pagination of the list \(request.path) loops")
            }
            guard elements.count <= Self.elementsAtMost else {
                throw .unusable(
                    upstream: name,
                    reason: "the list \(request.path) has more than \(Self.elementsAtMost) elements")
            }
            var page = request
            (page.page, isGuessed) = (next, link == nil)
            do throws(UpstreamFailure) { answer = try await send(page, first.login, to: endpoint) } catch {
                guard isGuessed, error.isAnswer, ![401, 429].contains(error.status) else { throw error }
                return elements
            }
        }
    }
}

/// A page of `tags/list`.
private struct TagPage: Decodable {
    private enum Field: CodingKey { case tags }

    let tags: [String]

    /// docker's registry returns null for a repository without tags, and Nexus returns null elements. A page
    /// without the field is invalid.
    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: Field.self)
        tags =
            try fields.decodeNil(forKey: .tags)
            ? [] : fields.decode([String?].self, forKey: .tags).compactMap { $0 }
    }
}
