import Gossip
import StatusModel
import Support

/// A node's answer to a `DiagnosticRequest`. The node signs it, so that no other can answer in its place.
package struct DiagnosticAnswer: Codable, Sendable, Equatable {
    /// Of a signed answer.
    package static let byteLimit = 256 << 10
    /// Of one text, in bytes.
    private static let textLimit = 2000
    private static let limits = JSONLimits(
        lists: ["lines": DiagnosticQuery.lineLimit, "findings": DiagnosticQuery.lineLimit],
        strings: ["message": 8 * textLimit, "text": 8 * textLimit])

    package var findings: [Finding]?
    /// The log lines or the alarms, oldest first.
    package var lines: [LogLine]?
    /// Whether older lines were left out because of the size limit.
    package var truncated: Bool?
    /// Why the node did not perform the request.
    package var failure: String?

    package init(findings: [Finding]? = nil, lines: [LogLine]? = nil, failure: String? = nil) {
        self.findings = findings
        self.lines = lines
        self.failure = failure
    }

    /// Rewrites every text, and then shortens it to its limit.
    package func mapTexts(_ transform: (String) -> String) -> DiagnosticAnswer {
        func map(_ text: String) -> String {
            String(decoding: transform(text).utf8.prefix(Self.textLimit), as: UTF8.self)
        }
        var answer = self
        answer.failure = failure.map(map)
        answer.findings = findings?.map {
            var finding = $0
            finding.text = map(finding.text)
            finding.remedy = finding.remedy.map(map)
            return finding
        }
        answer.lines = lines?.map {
            var line = $0
            line.message = map(line.message)
            return line
        }
        return answer
    }

    /// Returns the signed answer. The oldest lines are dropped until it fits.
    package func signed(for request: DiagnosticRequest, key: NodeKey) throws -> [UInt8] {
        var answer = self
        var body = try JSONCoding.encode(answer)
        while body.count > Self.byteLimit - NodeKey.signatureByteCount {
            if let lines = answer.lines, !lines.isEmpty {
                answer.lines = lines.suffix(lines.count * 3 / 4)
                answer.truncated = true
            } else {
                answer = DiagnosticAnswer(failure: "the answer is too large")
            }
            body = try JSONCoding.encode(answer)
        }
        return key.sign(Self.context(of: request) + body) + body
    }

    /// Whether the request's node has signed these bytes as its answer to that request.
    package static func isAuthentic(_ bytes: [UInt8], for request: DiagnosticRequest) -> Bool {
        (NodeKey.signatureByteCount...byteLimit).contains(bytes.count)
            && request.node.isValid(
                Array(bytes.prefix(NodeKey.signatureByteCount)),
                of: context(of: request) + bytes.dropFirst(NodeKey.signatureByteCount))
    }

    /// - Throws: an error unless the answer is authentic, and has either a failure or the result of its verb.
    package init(parsing bytes: [UInt8], for request: DiagnosticRequest) throws {
        guard Self.isAuthentic(bytes, for: request) else {
            throw WireError.malformed("the answer's signature is invalid")
        }
        self = try Self.limits.decode(Self.self, from: Array(bytes.dropFirst(NodeKey.signatureByteCount)))
        let hasResult = request.query.verb == .doctor ? findings?.isEmpty == false : lines != nil
        guard hasResult || failure != nil else { throw WireError.malformed("the answer is empty") }
    }

    private static func context(of request: DiagnosticRequest) -> [UInt8] {
        Array("edgenode-diagnostic-answer-v1\n\(request.id)\n".utf8)
    }
}
