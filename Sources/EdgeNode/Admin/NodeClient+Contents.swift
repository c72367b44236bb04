import ContentAdmin
import FoundationEssentials
import HTTPFront
import NIOCore
import StatusReport
import Support

/// Accesses content through a running node, with the same endpoints that other clients use.
extension NodeClient: ContentsAccess {
    package func list(_ query: ContentQuery, _ form: ContentListFormat) async throws -> any BodyProducer {
        try await body(
            "\(ContentsResponder.path)?\(query.text)", headers: [("Accept", form.contentType)])
    }

    package func remove(_ name: String, _ mode: RemovalMode) async throws -> RemovalReport? {
        let flag =
            switch mode {
            case .dryRun: "&dry_run=true"
            case .unconfirmed: ""
            case .confirmed: "&confirm=true"
            case .forgettingChecksums: "&forget_checksum=true"
            }
        let query = "name=\(PercentEncoding.encodeQuery(name))\(flag)"
        let answer = try await get(
            "\(ContentsResponder.path)?\(query)", method: .delete, timeout: .minutes(10))
        if answer.status == 404 { return nil }
        return try Self.value(answer, or: 409)
    }

    package func account(of name: String) async throws -> ContentExplanation {
        try Self.value(
            try await get(
                "\(ContentsResponder.accountPath)?name=\(PercentEncoding.encodeQuery(name))",
                timeout: .minutes(2)))
    }

    private static func value<Value: Decodable>(_ answer: Answer, or other: Int = 200) throws -> Value {
        guard answer.status == 200 || answer.status == other else {
            let line = answer.text.split(separator: "\n").first.map(String.init) ?? "\(answer.status)"
            let statuses: [Int: CommandFailure.Status] = [400: .usage, 403: .noPermission]
            throw CommandFailure(statuses[answer.status] ?? .unavailable, line)
        }
        return try ContentsJSON.decoder().decode(Value.self, from: Data(answer.body))
    }
}
