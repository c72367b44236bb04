import FleetModel
import FleetPages
import Foundation
import HTTPFront
import Problems
import Testing

@testable import OCIClient
@testable import ProxyTestSupport
@testable import StatusReport
@testable import StatusUI

@Suite("The status for anonymous callers")
struct PublicStatusTests {
    /// The only fields whose text anonymous callers may read. None of them may ever name an image or a module.
    private static let publicText: Set<String> = [
        "name", "version", "activeProblems.code", "alarmDetails.code", "aloneBecause", "store.notKeptBecause",
        "upstreams.name",
        "upstreams.url", "registries.name", "peers.node", "peers.zone", "peers.state", "peers.address",
        "peers.software", "peers.name", "warming.name", "certificates.name", "site.name", "checks.name",
        "checks.summary", "site.rollouts.key.wholeLayers.reason", "survival.atRisk.reason",
        "survival.unknown.node", "survival.unknown.reason", "site.failedPulls.code",
        "offline.unknown.node", "offline.unknown.reason", "offline.down", "siteTraffic.unknown.node",
        "siteTraffic.unknown.reason",
        "site.rollouts.key.run.machine", "site.rollouts.key.run.window",
    ]

    private func get(_ path: String, _ status: NodeStatus) async -> String {
        var pages = PageSources()
        pages.additions = FleetAdditions()
        let router = Router(
            StatusResponders.routes(
                source: StatusTests.Fixed(value: status), metrics: Metrics(), pages: pages))
        return await Got.reading(await router.respond(to: Request(target: path)).response()).text
    }

    @Test(arguments: [false, true])
    func exposesTextOfAllowedFieldsOnly(flags: Bool) async throws {
        var status = try NodeStatus(from: FillingDecoder(flags: flags))
        // The detail of a healthy upstream is no error; it says when the upstream was asked.
        let allowed = Self.publicText.union(flags ? ["upstreams.detail"] : [])
        var shown: Set<String> = []
        for isReady in [false, true] {
            if isReady { status.notReadyBecause = nil }
            status.inFlight[0].isPrivate = true
            for route in StatusResponders.routes(source: StatusTests.Fixed(value: status), metrics: Metrics())
            {
                shown.formUnion(await get(route.path, status).matches(of: /~([\w.]+)~/).map { String($0.1) })
            }
        }
        #expect(shown == allowed)
    }

    @Test func keepsAllFieldsAndNumbers() throws {
        func shape(_ status: NodeStatus) throws -> String {
            let json = try NodeStatusReport(node: status, metrics: Metrics()).json()
            return String(decoding: json, as: UTF8.self).replacing(/(?m)"[^"\n]*"(,?)$/) { "text\($0.1)" }
        }
        var status = try NodeStatus(from: FillingDecoder(flags: true))
        // The public view omits facts, and the remedies of failed pulls, instead of replacing them.
        status.siteProgress?.failedPulls = [FailedPull(name: "a", reason: "b", clients: 7, code: "c")]
        status.activeProblems = [Problem(code: "a", severity: .error, subject: "b", facts: [:], since: 7)]
        status.alarmDetails = status.activeProblems
        #expect(try shape(status.publicView) == shape(status))
    }

    @Test func showsReadinessAndAlarmsWithoutErrorText() async {
        var status = NodeStatus(
            version: "1", uptimeSeconds: 1, notReadyBecause: "cannot read the store: secret")
        status.activeProblems = [Problem(.storeUnreadable, ["reason": "secret"])]
        status.alarmDetails = [Problem(.unclassifiedAlarm, ["reason": "secret"])]
        status.alarms = ["2030-01-31T12:00:00.000Z secret"]
        #expect(await get("/readyz", status) == "not ready: cannot read the store\n")
        let json = await get("/api/v1/status", status)
        #expect(json.contains("\"2030-01-31T12:00:00.000Z alarm: ") && !json.contains("secret"))
    }

    @Test(arguments: [("/jwt/auth", "/jwt/auth"), ("/api/docker/secret/v2/token", "/token")])
    func tokenServiceLabelsOmitTheRepository(path: String, shown: String) throws {
        let challenge = try #require(AuthChallenge.parse(["Bearer realm=\"https://auth.test\(path)\""]).first)
        #expect(try BearerRealm(challenge, of: "registry.test", scope: "").publicBase.path == shown)
    }
}

/// Makes a value with all of its fields set: each string is `~its.path~`, each number 7, and each list has one element.
private struct FillingDecoder: Decoder, SingleValueDecodingContainer {
    let flags: Bool
    var codingPath: [any CodingKey] = []
    var userInfo: [CodingUserInfoKey: Any] { SiteSection.userInfo(decoding: NodeStatus.Site.self) }

    struct Unsupported: Error {}

    func value<Value: Decodable>(_ type: Value.Type) throws -> Value {
        if let state = RolloutProgress.State.failed as? Value { return state }
        if let severity = Problem.Severity.fatal as? Value { return severity }
        if let state = RunStatus.State.failed as? Value { return state }
        if let text = "~\(codingPath.map(\.stringValue).joined(separator: "."))~" as? Value { return text }
        if type == Bool.self, let flag = flags as? Value { return flag }
        if let integer = type as? any BinaryInteger.Type, let number = integer.init(7) as? Value {
            return number
        }
        if type == Double.self, let number = 7.0 as? Value { return number }
        return try Value(from: Self(flags: flags, codingPath: codingPath))
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(Fields(decoder: self))
    }
    func unkeyedContainer() -> any UnkeyedDecodingContainer { Elements(decoder: self) }
    func singleValueContainer() -> any SingleValueDecodingContainer { self }
    func decodeNil() -> Bool { false }
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try value(type) }

    private struct Elements: UnkeyedDecodingContainer {
        let decoder: FillingDecoder
        var currentIndex = 0
        var codingPath: [any CodingKey] { decoder.codingPath }
        var count: Int? { 1 }
        var isAtEnd: Bool { currentIndex > 0 }

        func decodeNil() -> Bool { false }
        mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
            currentIndex += 1
            return try decoder.value(type)
        }
        func nestedContainer<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
            throw Unsupported()
        }
        func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Unsupported() }
        func superDecoder() throws -> any Decoder { throw Unsupported() }
    }

    private struct Fields<Key: CodingKey>: KeyedDecodingContainerProtocol {
        let decoder: FillingDecoder
        var codingPath: [any CodingKey] { decoder.codingPath }
        var allKeys: [Key] { Key(stringValue: "key").map { [$0] } ?? [] }

        func contains(_ key: Key) -> Bool { true }
        func decodeNil(forKey key: Key) -> Bool { false }
        func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
            try FillingDecoder(flags: decoder.flags, codingPath: codingPath + [key]).value(type)
        }
        func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws
            -> KeyedDecodingContainer<Nested>
        {
            throw Unsupported()
        }
        func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
            throw Unsupported()
        }
        func superDecoder() throws -> any Decoder { throw Unsupported() }
        func superDecoder(forKey key: Key) throws -> any Decoder { throw Unsupported() }
    }
}
