import ChunkStore
import GoModule
import GoProxyCore
import Logging
import PullThrough
import Support
import Synchronization
import Upstream

import struct FoundationEssentials.Date

/// Corrects the visibility of module files that were cached as public although they were fetched with
/// credentials. Earlier releases treated a redirected download as anonymous.
///
/// On the first start with credentials for an upstream, files from that upstream become private unless they
/// are known to be public. If a client later requests such a file and the upstream serves it anonymously, the
/// file becomes public again.
final class VisibilityReview: Sendable {
    /// The name of a marker whose `learned` time records when the review ran. Its content is unused. It is
    /// never evicted.
    static let mark = "reviewed/go"

    private let upstreams: ModuleUpstreams
    private let check: SumCheck
    private let coordinator: FetchCoordinator
    private let pool: UpstreamPool
    private let logger: Logger
    /// The time of the review. Private files cached before it may in fact be public.
    private let reviewed = Mutex<Date?>(nil)
    /// Files that the upstream recently refused to serve anonymously.
    private let hidden = Mutex(ExpiringCache<ReferenceName, Bool>(limit: 4096))
    private static let hiddenFor = Duration.seconds(600)

    init(
        upstreams: ModuleUpstreams, check: SumCheck, coordinator: FetchCoordinator, pool: UpstreamPool,
        logger: Logger
    ) {
        (self.upstreams, self.check, self.coordinator, self.pool) = (upstreams, check, coordinator, pool)
        self.logger = logger
    }

    private var store: ChunkStore { coordinator.store }

    /// Runs the review. Must finish before any client is served.
    func run() async {
        guard !upstreams.logins.isEmpty else { return }
        let now = coordinator.clock.now
        do {
            let name = try ReferenceName(Self.mark)
            if let mark = try await store.reference(name) {
                reviewed.withLock { $0 = mark.learned }
                return
            }
            reviewed.withLock { $0 = now }
            try await reviewAll()
            let bytes = Array("reviewed\n".utf8)
            try await store.keep(
                bytes,
                as: Reference(
                    name: name, digest: Digest(of: bytes), size: Int64(bytes.count), learned: now,
                    checked: now,
                    origin: Origin("edgenode")), sync: true)
        } catch {
            logger.error(
                "failed to check which cached modules must be private; retrying at the next start: \(error)"
            )
        }
    }

    private func reviewAll() async throws {
        var module: [Reference] = []
        var last = "go/"
        var count = 0
        while true {
            let page = try await store.references(prefix: "go/", after: last, limit: 1000)
            var questionable = page.isEmpty ? self.questionable(of: module) : []
            for reference in page {
                if let first = module.first, first.name.modulePart != reference.name.modulePart {
                    questionable += self.questionable(of: module)
                    module = []
                }
                module.append(reference)
            }
            try await close(questionable)
            count += questionable.count
            guard let end = page.last else { break }
            last = end.name.text
        }
        guard count > 0 else { return }
        logger.notice(
            "cached module files that were fetched with credentials are now private; each becomes public once its upstream serves it anonymously (files: \(count))"
        )
    }

    /// Returns the files of one module that are cached as public but not known to be public.
    private func questionable(of files: [Reference]) -> [Reference] {
        let suspected = files.filter { $0.access == .public && isOfLogin($0) }
        guard !suspected.isEmpty else { return [] }
        let proven = Set(files.filter(isKnownPublic).map(\.name.versionPart))
        let isOpen =
            !proven.isEmpty
            && suspected.allSatisfy { !$0.name.isCode || proven.contains($0.name.versionPart) }
        // Lists and query results stay public only if all cached code of the module is public.
        return isOpen ? [] : suspected.filter { !proven.contains($0.name.versionPart) }
    }

    /// Makes files private. The writes are concurrent so that the store commits them in one batch.
    /// - Throws: if a write fails.
    private func close(_ files: [Reference]) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for var file in files {
                file.access = .private
                group.addTask { [file] in
                    do { try await self.store.setReference(file) } catch StoreError.unknownDigest {
                        // The file was evicted in the meantime.
                    }
                }
            }
            try await group.waitForAll()
        }
    }

    private func isOfLogin(_ reference: Reference) -> Bool {
        reference.isFromPeers || upstreams.loginOrigins.contains(reference.origin.text)
    }

    /// Returns whether the file is recorded in a checksum database that lists only public modules.
    private func isKnownPublic(_ reference: Reference) -> Bool {
        guard reference.verified == .verified, let module = ModuleFile(reference.name)?.module.path
        else { return false }
        return !check.isPrivate(module) && check.authority.recordsOnlyPublic(module)
    }

    /// Returns whether a private file may in fact be public upstream.
    func isSuspect(_ reference: Reference) -> Bool {
        guard reference.access == .private, let reviewed = reviewed.withLock({ $0 }),
            reference.learned < reviewed, isOfLogin(reference)
        else { return false }
        return hidden.withLock { $0.value(for: reference.name, now: pool.clock.now) } == nil
    }

    /// Requests a suspect file anonymously from its upstream, or from any upstream if it came from peers.
    /// - Returns: the reference, now public, or nil if it stays private.
    func shown(_ resource: GoResource, _ reference: Reference) async -> Reference? {
        guard isSuspect(reference), !check.isPrivate(resource.module) else { return nil }
        let isFromPeers = reference.isFromPeers
        var isRefused = true
        for upstream in isFromPeers ? upstreams.forPublic.list.upstreams : upstreams.logins
        where isFromPeers || upstream.name == reference.origin.text {
            do throws(UpstreamFailure) {
                guard try await shows(upstream, resource, reference) else { continue }
                var open = reference
                open.access = .public
                do { try await store.setReference(open) } catch {
                    logger.warning("failed to mark \(open.name) as public: \(error)")
                }
                return open
            } catch {
                // An unreachable upstream has not refused the request.
                if !error.isNotFound, ![401, 403].contains(error.status) { isRefused = false }
            }
        }
        if isRefused {
            hidden.withLock { $0.set(true, for: reference.name, until: pool.clock.now + Self.hiddenFor) }
        }
        return nil
    }

    /// Returns whether the upstream serves the same file anonymously. A zip is compared only by size.
    private func shows(
        _ upstream: Upstream, _ resource: GoResource, _ reference: Reference
    ) async throws(UpstreamFailure) -> Bool {
        let request = UpstreamRequest(
            upstream.base.appending(resource.path), limit: resource.limit, authorization: .none)
        guard resource.kind == .zip else {
            let bytes = try await pool.whole(request, from: upstream).bytes
            return Digest(reference.digest.algorithm, of: bytes) == reference.digest
        }
        let answer = try await pool.get(request, from: upstream)
        answer.body.cancel()
        return answer.metadata.total == reference.size
    }
}

extension ReferenceName {
    private var at: String.Index { text.lastIndex(of: "@") ?? text.endIndex }

    /// `go/<module>`
    fileprivate var modulePart: Substring { text[..<at] }

    /// The version in `go/<module>@v1.0.0.zip`, or the corresponding part of another file's name.
    fileprivate var versionPart: Substring {
        let file = text[at...].dropFirst()
        return [".mod", ".zip", ".info"].first { file.hasSuffix($0) }.map { file.dropLast($0.count) } ?? file
    }

    /// Whether the name refers to module source (`.mod` or `.zip`) rather than metadata.
    fileprivate var isCode: Bool { text.hasSuffix(".mod") || text.hasSuffix(".zip") }
}
