import FleetModel
import Gossip
import StatusModel

/// Parses the input as a diagnostic request, as its answer and as a line of the log.
func checkDiagnostics(_ input: [UInt8], key: NodeKey) {
    _ = LogLine(parsing: String(decoding: input, as: UTF8.self))
    let body = key.id.bytes + input
    _ = try? DiagnosticRequest(
        parsing: key.sign(Array("edgenode-diagnostic-request-v1\n".utf8) + body) + body)
    guard
        let request = try? DiagnosticRequest(
            DiagnosticQuery(.doctor, site: "shop"), id: [0], for: key.id, by: "ada", key: key)
    else { preconditionFailure("no request") }
    let signature = key.sign(Array("edgenode-diagnostic-answer-v1\n\(request.id)\n".utf8) + input)
    if let answer = try? DiagnosticAnswer(parsing: signature + input, for: request) {
        precondition(answer.failure != nil || !Finding.lines(answer.findings ?? []).isEmpty)
    }
}
