internal import Gossip
internal import NIOCore
internal import Support

/// Authenticates both sides, and checks that the peer is a member.
extension SessionHandler {
    /// Sets the timeout for the peer's next handshake step.
    func expectNext(in time: Duration) {
        guard let context else { return }
        handshakeTimer?.cancel()
        let bound = NIOLoopBound(self, eventLoop: context.eventLoop)
        let due = NIODeadline.now() + TimeAmount(time)
        handshakeTimer = context.eventLoop.scheduleTask(deadline: due) {
            let wasPaused = NIODeadline.now() - due > TimeAmount(RunningTime.tolerance)
            if wasPaused { bound.value.expectNext(in: time) } else { bound.value.fail(.timedOut) }
        }
    }

    func begin(with node: NodeID) {
        do throws(NoiseError) {
            write(try driver.begin(with: node, certifiedRecord: identity.certifiedRecord()))
        } catch {
            fail(.unreachable("invalid public key"))
        }
    }

    func follow(_ step: HandshakeDriver.Step) {
        switch step {
        case .needsMore: break
        case .send(let bytes):
            expectNext(in: limits.greetingTimeout)
            write(bytes)
            follow(driver.receive([]))
        case .introduced(let node): begin(with: node)
        case .failed(let reason):
            if case .listener = role { counters.firstMessageDropped() }
            fail(.refused(reason))
        case .admit(let certifiedRecord):
            expectNext(in: limits.handshakeTimeout)
            decide(certifiedRecord)
        case .welcomed(.refused(_, let reason), _): fail(.refused(PeerFailure.rejectionPrefix + reason))
        case .welcomed(.rotated(let step), _):
            identity.rotate(step)
            fail(.refused("the peer has newer cluster keys"))
        case .welcomed(.certifiedRecord(let certifiedRecord), let codec): welcomed(certifiedRecord, codec)
        }
    }

    /// Checks whether a node is a member, and passes the result to `then` on the event loop.
    private func admit(
        _ certifiedRecord: CertifiedMemberRecord,
        _ then: @escaping (SessionHandler, Result<Trust.Admission, TrustError>) -> Void
    ) {
        guard let context else { return }
        let bound = NIOLoopBound((self, then), eventLoop: context.eventLoop)
        let loop = context.eventLoop
        let admit = identity.admit
        let dialed: Endpoint? = if case .dialler(_, let endpoint) = role { endpoint } else { nil }
        Task {
            let result = await admit(certifiedRecord, dialed)
            loop.execute { bound.value.1(bound.value.0, result) }
        }
    }

    private func decide(_ certifiedRecord: CertifiedMemberRecord) {
        // The secret that is handed over must be no newer than the roots by which the peer was admitted.
        let keyring = identity.credentials.keyring.value
        admit(certifiedRecord) { handler, result in handler.decided(certifiedRecord, result, keyring) }
    }

    private func decided(
        _ certifiedRecord: CertifiedMemberRecord, _ result: Result<Trust.Admission, TrustError>,
        _ keyring: ClusterKeyring
    ) {
        do throws(NoiseError) {
            switch result {
            case .success where driver.generation < keyring.generation:
                // Without the rotation's members, a certificate from a stolen earlier root would pass.
                if keyring.roots?.lacksMembers == false {
                    write(try driver.finish(.rotated(keyring.step(to: driver.generation + 1))).bytes)
                }
                fail(.refused("\(certifiedRecord.record.node) has earlier cluster keys"))
            case .success(let admission):
                let (bytes, codec) = try driver.finish(.certifiedRecord(identity.certifiedRecord()))
                write(bytes)
                begin(codec, certifiedRecord, admission)
            case .failure(let refusal):
                counters.handshakeRefused()
                let (bytes, _) = try driver.finish(.refused(code: refusal.code, "\(refusal)"))
                write(bytes)
                fail(.refused("\(certifiedRecord.record.node): \(refusal)"))
            }
        } catch { fail(.closed("handshake failed")) }
    }

    private func welcomed(_ certifiedRecord: CertifiedMemberRecord, _ codec: FrameCodec) {
        admit(certifiedRecord) { handler, result in
            switch result {
            case .success(let admission): handler.begin(codec, certifiedRecord, admission)
            case .failure(let refusal):
                handler.fail(.refused("this node rejected \(certifiedRecord.record.node): \(refusal)"))
            }
        }
    }

    private func begin(
        _ codec: FrameCodec, _ certifiedRecord: CertifiedMemberRecord, _ admission: Trust.Admission
    ) {
        guard let context, failure == nil else { return }
        self.codec = codec
        peer = PeerIdentity(id: certifiedRecord.record.node, zone: admission.zone, roles: admission.roles)
        if case .dialler = role { met(certifiedRecord.record) } else { unproven = certifiedRecord.record }
        // Loopback has no link to share.
        let address = context.remoteAddress?.ipAddress ?? ""
        let isLocal = address == context.localAddress?.ipAddress || address.hasPrefix("127.")
        if case .listener = role, crossesZones, !isLocal {
            sender = YieldingSender(channel: context.channel, written: handshakeBytes) { [weak self] in
                self?.seal($0, part: $1, to: &$2) ?? false
            }
        }
    }

    func met(_ record: MemberRecord) {
        unproven = nil
        handshakeTimer?.cancel()
        ready.succeed(record)
        touch()
    }

    func write(_ bytes: [UInt8]) {
        handshakeBytes += bytes.count
        context?.writeAndFlush(NIOAny(ByteBuffer(bytes: bytes)), promise: nil)
    }
}
