import ChunkStore
import PeerExchange
import Support

/// Verifies a complete body, and publishes it.
extension DownloadSink {
    /// Verifies the body, releases its last bytes to the readers, then publishes it.
    /// - Parameter signer: the peer that vouched for the bytes from peers.
    func finish(_ size: Int64, signer: PeerName?) async throws {
        // A range cannot be verified.
        guard download.window == nil else { return download.succeed(size: size) }
        if let reduction = download.layer?.reduction { download.changeChoice { $0.reduction = reduction } }
        guard let ingest = file else { return try await finishRelay(size, signer: signer) }
        ingest.markEnd(at: size)
        let digest = try await seal(ingest, signer: signer)
        let verdict = try await verdict(size: size, file: ingest.slice(0..<size), signer: signer)
        download.succeed(size: size)
        if request.expected != nil || verdict.verification != .unverified {
            await download.judgeSuspected(by: ingest)
        }
        let reference = reference(digest, size: size, verdict)
        if request.isStated, await !mayKeepStated() { return await ingest.abandon() }
        do {
            let names = download.state.withLock { $0.otherNames }
            if request.expected == nil { coordinator.notePublished(download.transferID, as: digest) }
            // A build downloads many module zips in a row, and does not wait for their commits. A prefetch does.
            let isGrouped = request.expected == nil && download.flow.priority == .client
            _ = try await coordinator.publish(ingest, reference, names: names, verdict, isGrouped: isGrouped)
            request.stored(reference)
        } catch {
            // The readers have a verified body. Only the next request must fetch it again.
            coordinator.logCacheFailure(request.name, because: error)
            await ingest.abandon()
        }
    }

    /// Whether a body that only peers vouch for may be stored. The upstream may have recovered in the meantime.
    private func mayKeepStated() async -> Bool {
        do { return try await coordinator.store.reference(request.name)?.isFromPeers ?? true } catch {
            return false
        }
    }

    private func finishRelay(_ size: Int64, signer: PeerName?) async throws {
        let verdict: VerificationResult
        do {
            if let expected = request.expected, let found = feed.digest, found != expected {
                throw await download.wrong(found, signer: signer, in: nil)
            }
            verdict = try await feed.verifier.conclude(size: size, source: sender.origin, file: feed.file)
        } catch {
            if download.state.withLock({ $0.plan.progress.hasPeerBytes }) {
                coordinator.badlyRelayed.withLock {
                    $0.set((), for: request.name, until: download.clock.now + .seconds(600))
                }
            }
            throw error
        }
        if verdict.verification != .unverified, let digest = feed.digest,
            let body = state.withLock({ $0.unstored.take() })
        {
            body.complete()
            if body.references.isEmpty {
                coordinator.unstored.offer(body, as: [reference(digest, size: size, verdict)])
            }
            await body.waitForNeighbor()
        }
        download.succeed(size: size)
    }

    func reference(_ digest: Digest, size: Int64, _ verdict: VerificationResult) -> Reference {
        let now = coordinator.clock.now
        return Reference(
            name: request.name, digest: digest, size: size, learned: request.learned ?? now, checked: now,
            origin: sender.origin,
            validator: download.state.withLock { $0.plan.sources.validator },
            contentType: request.contentType,
            verified: verdict.verification, access: download.isPrivate ? .private : .public, h1: verdict.h1)
    }

    private func seal(_ ingest: Ingest, signer: PeerName?) async throws -> Digest {
        do {
            return try await ingest.seal().0
        } catch StoreError.digestMismatch(_, let found) {
            throw await download.wrong(found, signer: signer, in: ingest)
        }
    }

    private func verdict(size: Int64, file: FileSlice, signer: PeerName?) async throws -> VerificationResult {
        do {
            return try await feed.verifier.conclude(size: size, source: sender.origin, file: file)
        } catch let failure as FetchFailure {
            if case .mismatch(let what) = failure { await download.penalizeSigner(signer, what) }
            throw failure
        }
    }
}
