import Support

/// How far a node, or a whole site, is with a rollout.
package struct RolloutProgress: Codable, Sendable, Equatable {
    /// Ordered from the most to the least urgent. A site has the first state that any of its nodes has.
    package enum State: String, Codable, Sendable, CaseIterable {
        case failed
        case rolledBack = "rolled_back"
        /// The node has not reported on the current revision.
        case pending
        case fetching
        case waiting
        case complete
        /// The node is no target, but has the signed list.
        case untargeted

        var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }
    }

    /// The numbers of a site's client nodes that have a runner, by their state with the active revision.
    package struct ClientRuns: Codable, Sendable, Equatable {
        package var succeeded = 0
        package var failed = 0
        /// These three have no result yet. A pending one is switched on.
        package var pending = 0
        package var off = 0
        package var unknown = 0

        package init() {}

        /// For example, `run by 2 of 3 client nodes (1 off)`.
        package var summary: String {
            let total = succeeded + failed + pending + off + unknown
            let rest = [(failed, "failed"), (off, "off"), (unknown, "unknown")].filter { $0.0 > 0 }
            let remark = rest.isEmpty ? "" : " (\(rest.map { "\($0.0) \($0.1)" }.joined(separator: ", ")))"
            return "run by \(succeeded) of \(pluralize(total, "client node"))\(remark)"
        }
    }

    static let detailLimit = 400

    package var state: State
    /// The revision that the tags point to.
    package var activeRevision: Int?
    package var bytes: Int64 = 0
    /// Nil until the manifests have been read.
    package var totalBytes: Int64?
    package var secondsLeft: Int?
    /// The reason for a failure or for waiting.
    package var detail: String?
    /// The WAN traffic for this revision, in both directions. Release 0.4.0 counts only the content.
    package var wanBytes: Int64?
    /// The bytes that one plain pull of this revision would have transferred.
    package var plainBytes: Int64?
    /// Nil if there are none, and from release 0.4.0 and earlier.
    package var wholeLayers: [WholeLayers]?
    /// The number of clients that have pulled some of the active revision. Nil if it is not known.
    package var clients: Int?
    /// The status of the program that runs the active revision. Nil without a runner.
    package var run: RunStatus?
    /// In a site's progress. Nil unless a client node has a runner.
    package var clientRuns: ClientRuns?
    /// True on a client node that waits for another revision, because its site has rolled back to the active one.
    package var isRestored: Bool?

    package init(_ state: State, _ detail: String? = nil) { (self.state, self.detail) = (state, detail) }

    /// Below 100 until the rollout is complete.
    package var percent: Int? {
        if state == .complete { return 100 }
        return totalBytes.map { Int(min(99, Double(bytes) / Double(max(1, $0)) * 100)) }
    }

    /// The state in a word or two.
    package var label: String {
        if state == .fetching, let percent { return "\(percent) %" }
        return state == .rolledBack ? "rolled back" : state.rawValue
    }

    /// Replaces the reason for a failure, which can name content.
    package func hidingFailure(behind placeholder: String) -> RolloutProgress {
        var view = self
        if state == .failed { view.detail = placeholder }
        if run?.output != nil { view.run?.output = placeholder }
        return view
    }

    func write(to writer: inout WireWriter, detailLimit: Int) {
        writer.writeNumber(state.rank)
        let numbers: [Int64?] = [
            activeRevision.map { Int64($0) }, bytes, totalBytes, secondsLeft.map { Int64($0) },
        ]
        for number in numbers { writer.writeOptional(number) }
        writer.writeText(detail?.shortened(toBytes: detailLimit) ?? "")
    }

    init(from reader: inout WireReader) throws(WireError) {
        state = State.allCases[try reader.readCount(limit: State.allCases.count - 1)]
        activeRevision = try reader.readOptional().map { Int($0) }
        (bytes, totalBytes) = (try reader.readOptional() ?? 0, try reader.readOptional())
        secondsLeft = try reader.readOptional().map { Int($0) }
        detail = try reader.readTruncated()
    }
}

/// Numbers are bounded so that sums over all nodes cannot overflow.
private let numberLimit: Int64 = 1 << 48

extension WireWriter {
    mutating func writeOptional(_ number: Int64?) {
        writeNumber(number.map { UInt64(min(max(0, $0), numberLimit - 1)) + 1 } ?? 0)
    }

    mutating func writeTruncated(_ text: String?, limit: Int) { writeBlock((text ?? "").utf8.prefix(limit)) }
}

extension WireReader {
    mutating func readOptional() throws(WireError) -> Int64? {
        let number = try readNumber(limit: UInt64(numberLimit))
        return number == 0 ? nil : Int64(number - 1)
    }

    mutating func readTruncated() throws(WireError) -> String? {
        let bytes = try readBlock(limit: RolloutProgress.detailLimit)
        return bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
    }
}
