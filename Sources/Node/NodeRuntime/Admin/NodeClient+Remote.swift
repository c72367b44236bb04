import FoundationEssentials
import HTTPFront
import Identity
import OperatorAPI
import Prefetch
import StatusReport
import Support
import Upstream

/// The calls for a node on another machine.
extension NodeClient {
    /// The remedy to append to a denial.
    package var loginHint: String {
        isRemote
            ? "; the login is that of edgenode login, or is read from ~/.netrc"
            : isTrusted ? "" : "; run this command with sudo"
    }

    package func authorized(by token: String) -> NodeClient {
        var client = self
        client.login = "Bearer \(token)"
        return client
    }

    /// Returns the `Authorization` header from `edgenode login`, or else from the node's netrc entry. Credentials are never sent over a
    /// network unencrypted.
    package static func login(for url: UpstreamURL) -> String? {
        if url.origin.scheme == .https || url.origin.isLoopback,
            let grant = (try? SavedLogins())?.current[url.origin.authority]
        {
            return "Bearer \(grant.token)"
        }
        let environment = ProcessInfo.processInfo.environment
        guard let file = environment["NETRC"] ?? environment["HOME"].map({ $0 + "/.netrc" }),
            let text = try? TextFile(file).text, let logins = try? Netrc(parsing: text),
            case .basic(let user, let password)? = UpstreamCredentials(netrc: logins).credential(for: url)
        else { return nil }
        return "Basic " + Base64.encode(Array("\(user):\(password)".utf8))
    }

    /// Sends a request to the login endpoint, and returns the body of a successful response.
    /// - Throws: `CommandFailure` with the node's message for any other.
    package func sendLoginRequest(_ method: HTTPMethod, query: String? = nil, body: Data? = nil) async throws
        -> Data
    {
        let answer = try await get(
            IdentityResponder.path + (query.map { "?" + $0 } ?? ""), method: method, body: body,
            timeout: .hours(1))
        // The route exists only on a node that has a provider.
        if answer.status == 404 || answer.status == 405 {
            throw CommandFailure(
                .unavailable,
                "this node has no single sign-on; use --url with the node that has the [[access.oidc]] table. "
                    + "To revoke a token or a password, remove it from the configuration and run: edgenode reload"
            )
        }
        guard answer.status == 200 else {
            throw FailureFormat.text().decode(answer.status, answer.body, loginHint)
        }
        return Data(answer.body)
    }

    /// Makes the node fetch `path` without sending its body.
    /// - Returns: nil if the node does not support that, or may not have the content.
    package func fetch(_ path: String, headers: [(String, String)], received: (Int) -> Void) async throws
        -> Answer?
    {
        var (total, line, isComplete) = (Int64(0), [UInt8](), false)
        var answer = try await get(
            FetchRoute.path + path.dropFirst(), headers: headers, keeping: 64 << 10,
            timeout: .hours(24 * 7),
            parts: { bytes in
                for byte in bytes {
                    guard byte == UInt8(ascii: "\n") else {
                        if line.count < 15 { line.append(byte) }
                        continue
                    }
                    let count = max(0, Int(String(decoding: line, as: UTF8.self)) ?? 0)
                    (total, isComplete, line) = (total &+ Int64(count), line == Array("end".utf8), [])
                    received(count)
                }
            })
        // An interrupted response throws, so one without the last line is not a progress report.
        if [400, 404, 410].contains(answer.status) || answer.status == 200 && !isComplete { return nil }
        answer.size = total
        return answer
    }
}
