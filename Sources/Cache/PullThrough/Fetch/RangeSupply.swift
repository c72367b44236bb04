import Support
import Upstream

/// A range far beyond the contiguous prefix, which a separate request writes into the download's file.
struct RangeSupply: ByteSupply {
    let download: Download
    let range: Range<Int64>
    let sources: SourcePlan

    func run(into sink: DownloadSink) async throws {
        var sources = sources
        var offset = range.lowerBound
        while offset < range.upperBound {
            try Task.checkCancellation()
            switch sources.next(from: offset, now: download.clock.now) {
            case .wait(let pause): try await download.clock.sleep(for: pause)
            case .giveUp(let failure): throw failure
            case .ask(let attempt):
                do {
                    try await fetch(attempt, from: &offset, into: sink, &sources)
                } catch let failure as UpstreamFailure {
                    sources.failed(failure)
                }
            }
        }
    }

    private func fetch(
        _ attempt: SourcePlan.Attempt, from offset: inout Int64, into sink: DownloadSink,
        _ sources: inout SourcePlan
    ) async throws {
        let source = download.request.sources[attempt.source].member
        let answer = try await source.open(from: offset, to: range.upperBound, validator: attempt.validator)
        defer { answer.body.cancel() }
        guard answer.metadata.offset == offset, sources.accepts(answer.metadata.validator) else {
            throw UpstreamFailure.unusable(
                upstream: source.name,
                reason: "cannot fetch a byte range: the server ignores Range requests, or the content changed"
            )
        }
        sources.gives(validator: sources.validator)
        download.note(isPrivate: answer.metadata.authenticated)
        download.contributors.add(source.name)
        let start = offset
        while offset < range.upperBound {
            try Task.checkCancellation()
            let next = try await withTaskCancellationHandler {
                try await answer.body.next()
            } onCancel: {
                answer.body.cancel()
            }
            guard let bytes = next else {
                throw UpstreamFailure.cutShort(
                    upstream: source.name, received: offset - start, expected: answer.metadata.length)
            }
            try await sink.write(bytes, at: offset, of: range)
            offset += Int64(bytes.readableBytes)
        }
    }
}
