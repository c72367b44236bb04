/// The fixed codes of deflate (RFC 1951, 3.2.6).
enum FixedCodes {
    static let literals: CodeTable = {
        var table = CodeTable(symbols: 288)
        table.assign((0..<288).map { $0 < 144 ? 8 : $0 < 256 ? 9 : $0 < 280 ? 7 : 8 })
        return table
    }()
    static let distances: CodeTable = {
        var table = CodeTable(symbols: 32)
        table.assign(Array(repeating: 5, count: 32))
        return table
    }()
}
