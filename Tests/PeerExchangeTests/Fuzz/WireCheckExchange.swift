import FetchPlanning
import Gossip
import NIOCore
import PeerExchange
import Support

extension WireCheck {
    /// Requests, replies and what stands in them, handshakes and frames.
    func checkExchange(_ bytes: [UInt8]) throws(WireViolation) {
        try checkCalls(bytes)
        try checkAnswers(bytes)
        try checkStrangers(bytes)
    }

    private func checkCalls(_ bytes: [UInt8]) throws(WireViolation) {
        if let request = try? PeerRequest.decode(bytes) {
            try WireViolation.check(
                (try? PeerRequest.decode(request.encoded)) == request, "\(request) changes")
        }
        if let reply = try? PeerReply(parsing: bytes) {
            // Long reasons are cut, so only what is written a second time must stay.
            let again = try? PeerReply(parsing: reply.encoded)
            try WireViolation.check(again != nil, "\(reply) cannot be read again")
        }
        if let claim = try? ZoneClaim(parsing: bytes) {
            try WireViolation.check((try? ZoneClaim(parsing: claim.encoded)) == claim, "\(claim) changes")
        }
        if let answer = try? ZoneAnswer(parsing: bytes) {
            try WireViolation.check((try? ZoneAnswer(parsing: answer.encoded)) == answer, "\(answer) changes")
        }
        if let statement = try? SignedStatement(parsing: bytes) {
            try WireViolation.check(statement.size >= 0, "a statement of \(statement.size) bytes")
            _ = statement.isSigned
        }
        if let request = try? StatementRequest(parsing: bytes) {
            try WireViolation.check(
                (try? StatementRequest(parsing: request.encoded)) == request, "\(request) changes")
        }
        if let request = try? PartialRequest(parsing: bytes) {
            try WireViolation.check(
                (try? PartialRequest(parsing: request.encoded)) == request, "\(request) changes")
        }
        if let offered = try? PartialRanges(parsing: bytes) {
            try WireViolation.check(
                offered.ranges.reduce(0) { $0 + $1.count } <= offered.size, "\(offered) exceeds its size")
        }
        if let name = try? ReferenceName("oci/registry.example/app:1"),
            let statement = try? NameStatement(parsing: bytes, about: name)
        {
            let now = ClockReading(boot: 1, uptime: 0, wall: 0, running: 0)
            let record = NameRecord(statement.observation, at: now, delay: 1000)
            try WireViolation.check(
                (try? NameRecord(parsing: record.encoded)) != nil, "\(record) cannot be read")
            let own = record.observation(at: now)
            try WireViolation.check(!own.isNewer(than: own), "\(own) is newer than itself")
        }
        if let probe = DelayProbe(parsing: ByteBuffer(bytes: bytes)) {
            try WireViolation.check(DelayProbe(parsing: probe.encoded) == probe, "\(probe) changes")
        }
        _ = try? NameRecord(parsing: bytes)
        _ = try? HandshakeResponse(parsing: bytes)
    }

    private func checkAnswers(_ bytes: [UInt8]) throws(WireViolation) {
        if let found = try? FindResponse(parsing: bytes) {
            // As a transfer counts it, and as a plan takes it.
            let sum = found.present.reduce(Int64(0)) { $0 + $1.upperBound - $1.lowerBound }
            try WireViolation.check(sum >= 0, "\(sum) bytes present")
            let size = found.metadata.size ?? 0
            if PieceList.pieceCount(of: size) <= 4096 {
                var plan = FetchPlan(size: size)
                plan.add(SourceEstimate(.member(WireBench.shared.other.id), .neighbor))
                plan.note(found.isComplete ? nil : found.present, at: WireBench.shared.other.id)
                plan.list(Int.max)
                var rng = GossipRandom(seed: [UInt8](repeating: 3, count: 32))
                for request in plan.requests(reader: 0, now: GossipTime(), rng: &rng) {
                    try WireViolation.check(request.range.upperBound <= size, "\(request.range) is asked for")
                }
            }
            if let part = found.pieces { try checkPart(part) }
        }
        var reader = WireReader(bytes)
        if let part = try? PieceList.Part(from: &reader) { try checkPart(part) }
    }

    private func checkPart(_ part: PieceList.Part) throws(WireViolation) {
        var list = PieceList(transfer: part.transfer, size: part.size, signer: part.signer, kind: part.kind)
        let before = list
        if !list.extend(with: part, in: WireBench.shared.cluster) {
            try WireViolation.check(list == before, "a list that took a part it refused")
        }
        try WireViolation.check(list.digests.count <= list.pieceCount, "more digests than pieces")
    }

    /// Nobody without the cluster's secret gets an answer.
    private func checkStrangers(_ bytes: [UInt8]) throws(WireViolation) {
        var responder = HandshakeDriver.responder(WireBench.shared.credentials)
        switch responder.receive(bytes) {
        case .needsMore, .failed: break
        default: throw WireViolation("a stranger is answered")
        }
        var requester = HandshakeDriver.initiator(WireBench.shared.credentials)
        _ = requester.askForName()
        switch requester.receive(bytes) {
        case .needsMore, .failed: break
        default: throw WireViolation("a stranger is believed")
        }
        var codec = FrameCodec(
            sending: SealingKey([UInt8](repeating: 1, count: 32)),
            receiving: SealingKey([UInt8](repeating: 2, count: 32)))
        var buffer = ByteBuffer(bytes: bytes)
        var inbox = FrameInbox()
        while var read = buffer.readSlice(length: min(7, buffer.readableBytes)), read.readableBytes > 0 {
            while let frame = inbox.next(from: &read) {
                guard let fragment = try? codec.open(frame) else { continue }
                throw WireViolation("a forged frame is opened: \(fragment)")
            }
        }
    }
}
