import FleetPack

/// One execution, as libFuzzer calls it. The input is parsed as a request, and as a response that arrives in two parts.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    let input = Array(UnsafeBufferPointer(start: start, count: count))
    if let request = try? PackRequest(parsing: input) {
        precondition((try? PackRequest(parsing: request.encoded))?.encoded == request.encoded)
    }
    let whole = frames(in: [input[...]])
    precondition(frames(in: [input.prefix(count / 2), input.dropFirst(count / 2)]) == whole)
    precondition(frames(in: whole.map { $0.encoded()[...] }).count == whole.count)
    return 0
}

/// Returns the frames before the first error.
private func frames(in parts: [ArraySlice<UInt8>]) -> [PackFrame] {
    var parser = PackParser()
    var frames: [PackFrame] = []
    for part in parts {
        parser.append(part)
        do { while let frame = try parser.next() { frames.append(frame) } } catch { break }
    }
    return frames
}
