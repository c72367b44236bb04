/// One execution, as libFuzzer calls it. A violation stops the process, which is how libFuzzer learns of it.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    DeltaCheck.runAndWait(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}
