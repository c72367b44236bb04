import Access

/// One execution, as libFuzzer calls it. The input is a neighbor's message about logins.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>?, _ count: Int) -> CInt {
    guard let reports = try? LoginReport.decode(Array(UnsafeBufferPointer(start: start, count: count))) else {
        return 0
    }
    precondition((try? LoginReport.decode(LoginReport.encode(reports))) == reports, "the reports changed")
    var ledger = LoginLedger()
    _ = ledger.merge(reports, now: 0)
    for report in reports {
        ledger.reject(report.key, now: 1)
        precondition(ledger[report.key]?.isAccepted != true, "a rejected login is accepted")
        ledger.accept(report.key, now: 2)
    }
    _ = ledger.merge(reports, now: 3)
    let own = Array(ledger.reports(after: 0, now: 4).prefix(LoginReport.countLimit))
    precondition(
        (try? LoginReport.decode(LoginReport.encode(own))) == own, "neighbors cannot decode the result")
    return 0
}
