import ChunkStore
import PeerExchange
import Support

/// The answer that `StatementRules` chooses from the peers' statements.
struct PeerVerdict: Sendable {
    /// The peers that report the answer, those that decided first.
    let supporters: [PeerAnswer]
    let record: NameRecord
    /// The answer, which is public only if all supporters report it as public.
    let statement: PeerStatement

    var answer: AnswerID { record.observation.answer }
    var digest: Digest { statement.reference.digest }

    /// Returns nil if the node keeps `own`.
    init?(_ answers: [PeerAnswer], over own: NameRecord?, at now: ClockReading) {
        guard
            let verdict = StatementRules.verdict(
                answers.map { $0.forRules(at: now) }, over: own?.observation(at: now), wall: now.wall)
        else { return nil }
        self.init(verdict, answers, at: now)
    }

    /// Returns nil unless an import outranks `own` and the other answers.
    init?(importAmong answers: [PeerAnswer], over own: NameRecord?, at now: ClockReading) {
        guard
            let verdict = StatementRules.imported(
                answers.map { $0.forRules(at: now) }, over: own?.observation(at: now), wall: now.wall)
        else { return nil }
        self.init(verdict, answers, at: now)
    }

    private init?(_ verdict: StatementRules.Verdict, _ answers: [PeerAnswer], at now: ClockReading) {
        let first = answers[verdict.supporters[0]]
        // An `AnswerID` is only the beginning of a digest.
        supporters = verdict.supporters.map { answers[$0] }.filter {
            first.statement.isNotFound || $0.statement.reference.digest == first.statement.reference.digest
        }
        guard first.remedy == nil || supporters.count >= 2 else { return nil }
        record = NameRecord(verdict.observation, at: now)
        var reference = supporters[0].statement.reference
        if supporters.contains(where: { $0.statement.reference.access == .private }) {
            reference.access = .private
        }
        statement = PeerStatement(reference, signers: supporters.map(\.peer))
    }
}

extension PeerStatement {
    /// The origin of a reference that is based on this statement.
    package var origin: Origin { .peers(signers.map(\.text)) }
}

extension PeerClient {
    /// Returns the distinct contents that trusted neighbors have or synthesize under a name.
    package func contentsOfNeighbors(_ name: ReferenceName, limit: Int) async -> [PeerFile] {
        var (files, seen) = ([PeerFile](), Set<Digest>())
        for answer in await answers(about: name, orNotFound: nil, .quick) where answer.isNeighbor {
            let digest = answer.statement.reference.digest
            guard answer.remedy == nil, !seen.contains(digest),
                let file = await whole(
                    ContentRequest(.blob(digest), under: name), limit: limit, at: answer.peer),
                Digest(digest.algorithm, of: file.bytes) == digest
            else { continue }
            seen.insert(digest)
            files.append(file)
        }
        return files
    }

    /// Resolves an immutable name that this node lacks and cannot verify, while its upstream is unreachable.
    package func resolveName(_ name: ReferenceName, clock: StoreClock) async -> PeerNameResult {
        let answers = await answers(about: name, orNotFound: nil, .thorough).filter {
            !$0.statement.isNotFound
        }
        let now = ClockReading(wall: clock.milliseconds())
        if let verdict = PeerVerdict(answers, over: nil, at: now) { return .believed(verdict.statement) }
        return UntrustedHolders(answers).map(PeerNameResult.suspected) ?? .nothing
    }
}
