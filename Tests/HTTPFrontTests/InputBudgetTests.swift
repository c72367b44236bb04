import NIOCore
import Synchronization
import Testing

@testable import HTTPFront

@Suite("The input budget")
struct InputBudgetTests {
    private final class Grants: Sendable {
        let names = Mutex<[String]>([])
    }

    private let budget = InputBudget(total: 400)
    private let grants = Grants()

    @discardableResult
    private func claim(_ bytes: Int, _ address: String) throws -> (claim: InputBudget.Claim, isGranted: Bool)
    {
        let key = ConnectionCounter.AddressKey(try SocketAddress(ipAddress: address, port: 0))
        return budget.claim(bytes, for: key) { [grants] _ in
            grants.names.withLock { $0.append("\(bytes) \(address)") }
        }
    }

    @Test func givesAnIPv6NetworkOneShare() throws {
        #expect(try claim(100, "2001:db8::1").isGranted)
        #expect(try !claim(1, "2001:db8::2").isGranted)
        #expect(try claim(100, "2001:db8:0:1::1").isGranted)
    }

    @Test func keepsTheLastShareForAddressesThatHaveNothing() throws {
        for address in ["10.0.0.1", "10.0.0.2", "10.0.0.3"] { try claim(99, address) }
        #expect(try claim(10, "10.0.0.4").isGranted)
        #expect(try !claim(10, "10.0.0.4").isGranted)
        #expect(try claim(10, "10.0.0.5").isGranted)
    }

    @Test func grantsTheSmallestClaimFirstAndSkipsAWithdrawnOne() throws {
        let first = try claim(100, "10.0.0.1").claim
        try claim(90, "10.0.0.1")
        try claim(20, "10.0.0.1")
        budget.release(try claim(10, "10.0.0.1").claim)
        budget.release(first)
        #expect(grants.names.withLock { $0 } == ["20 10.0.0.1"])
    }

    @Test func oneAddressDoesNotHurryAnother() throws {
        let (own, other) = (try claim(100, "10.0.0.1").claim, try claim(100, "10.0.0.2").claim)
        try claim(100, "10.0.0.1")
        #expect(budget.isWanted(own) && !budget.isWanted(other))
    }

    @Test func holdsBackAClaimedUploadThatItsResponderIsSlowToRead() throws {
        var limits = RequestParser.Limits()
        limits.isUpload = { _, _ in true }
        var reader = RequestReader(limits: limits)
        _ = reader.append(ByteBuffer(string: "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 2000000\r\n\r\n"))
        _ = try reader.next()
        reader.claimed = reader.largestRest
        _ = reader.append(ByteBuffer(repeating: 0, count: RequestReader.uploaded))
        _ = reader.regulate()
        let mayRead = reader.mayRead()
        #expect(!mayRead)
    }

    private static let post = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 60000\r\n\r\n"

    private struct Accepting: Responder {
        func respond(to request: Request) -> Answer { .now(.text(.ok, "ok")) }
    }

    @Test func endsATrickleAtItsDeadline() throws {
        let front = try EmbeddedFront(Accepting())
        _ = try front.exchange(Self.post + String(repeating: "a", count: 50_000))
        for _ in 0..<2 {
            front.advance(25)
            #expect(try front.exchange("a").isEmpty)
        }
        front.advance(11)
        #expect(try front.output().hasPrefix("HTTP/1.1 408"))
    }

    @Test func letsASlowLinkOutlastTheTimeout() throws {
        var timeouts = HTTPServerTimeouts()
        timeouts.body = .seconds(5)
        let front = try EmbeddedFront(Accepting(), timeouts: timeouts)
        var output = try front.exchange(Self.post)
        for _ in 0..<20 {
            front.advance(1)
            output += try front.exchange(String(repeating: "a", count: 3000))
        }
        #expect(output.hasPrefix("HTTP/1.1 200"))
    }

    @Test func asksARequestThatGetsNoMemoryToRetry() throws {
        var (limits, timeouts) = (HTTPServerLimits(), HTTPServerTimeouts())
        limits.inputBudget = 4
        timeouts.body = .seconds(5)
        let first = try EmbeddedFront(Accepting(), limits: limits, timeouts: timeouts)
        let second = try EmbeddedFront(beside: first)
        for front in [first, second] {
            _ = try front.exchange(Self.post + String(repeating: "a", count: 13_000))
        }
        for _ in 0..<6 {
            first.advance(1)
            _ = try first.exchange(String(repeating: "a", count: 3000))
        }
        let response = try second.output()
        #expect(response.hasPrefix("HTTP/1.1 503") && response.contains("Retry-After: 5"))
    }
}
