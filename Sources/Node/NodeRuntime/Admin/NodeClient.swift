import AsyncHTTPClient
import FoundationEssentials
import Glibc
import HTTPFront
import NIOCore
import NIOPosix
import NIOSSL
import NodeConfig
import OperatorAPI
import StatusReport
import Support
import Synchronization
import Upstream

/// The HTTP client through which commands talk to a running node.
package struct NodeClient: Sendable {
    private static let siteType = Mutex<(any SiteStatus.Type)?>(nil)

    private let base: String
    private let token: String?
    /// The `Authorization` header for a node that the user named by its URL.
    package var login: String?
    /// Whether the user named the node by its URL.
    private(set) var isRemote = false
    private var verifiesCertificate = true
    /// The check of the local node's listener.
    private let check: ListenerCheck?
    /// The socket that `base` refers to.
    private let socket: ControlSocket?

    /// - Parameter base: a URL without a trailing slash.
    package init(base: String, token: String? = nil, check: ListenerCheck?, socket: ControlSocket? = nil) {
        self.base = base
        self.token = token
        self.check = check
        self.socket = socket
    }

    /// Creates a client for a URL that the user supplied.
    /// - Throws: `CommandFailure.usage` if the URL is invalid.
    package init(url: String) throws(CommandFailure) {
        let parsed: UpstreamURL
        do throws(UpstreamURLError) { parsed = try UpstreamURL(parsing: url) } catch {
            throw CommandFailure(.usage, "--url: \(error)")
        }
        self.init(base: url.hasSuffix("/") ? String(url.dropLast()) : url, check: nil)
        (login, isRemote) = (Self.login(for: parsed), true)
    }

    /// Whether this client has the token from the node's run file and may therefore administer the store.
    package var isTrusted: Bool { token != nil }

    private var usesTLS: Bool { base.lowercased().hasPrefix("https:") }

    /// Whether requests carry a login without TLS, which they do only to a loopback address.
    package var sendsPlainLogin: Bool { login != nil && !usesTLS }

    /// The connection limit is the maximum of `edgenode warm --parallel`.
    private static let configuration = HTTPClient.Configuration.base(
        tls: SystemCertificateAuthorities.tls, connectionsPerHost: 64, timeout: .init(connect: .seconds(5)))

    /// The shared HTTP client. It lives as long as the command and is never shut down.
    private static let uncheckedHTTP = HTTPClient(
        eventLoopGroupProvider: .singleton, configuration: configuration)

    private var http: HTTPClient {
        if usesTLS { return verifiesCertificate ? Self.uncheckedHTTP : Self.unverifiedHTTP }
        guard !ListenerCheck.isDisabled, let check = sendsPlainLogin ? ListenerCheck.ofDefaultNode : check
        else { return Self.uncheckedHTTP }
        return check.client(Self.configuration)
    }

    private static let unverifiedHTTP: HTTPClient = {
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.certificateVerification = .none
        return HTTPClient(
            eventLoopGroupProvider: .singleton,
            configuration: .base(tls: tls, timeout: .init(connect: .seconds(5))))
    }()

    /// Returns a client that accepts any certificate, and therefore sends no login.
    package func unverified() -> NodeClient {
        var client = self
        client.verifiesCertificate = false
        client.login = nil
        return client
    }

    /// The error for a node that cannot be reached at its address.
    package struct Unreachable: Error {
        package var base: String
        package var reason: String
        package var remedy = "start it with: edgenode run"
        package var isTLSFailure = false
    }

    /// The error for a node that was reached but did not finish its response.
    package struct Interrupted: Error, CustomStringConvertible {
        package var reason: String
        private let isLate: Bool

        fileprivate init(_ error: any Error) {
            reason = "\(error)"
            let failure = error as? HTTPClientError
            isLate = failure == .deadlineExceeded || failure == .readTimeout
        }

        package var description: String {
            isLate
                ? "the node did not respond in time; see its log"
                : "the node stopped before it finished responding; see its log"
        }
    }

    /// The response to a request.
    package struct Answer: Sendable {
        package var status: Int
        /// The size of the whole body in bytes.
        package var size: Int64
        /// The body, truncated to the requested limit.
        package var body: [UInt8]
        /// The `Warning` header, which explains why the response may differ from the upstream's current one.
        package var warning: String?
        /// The `Link` header, which names the next page of a list.
        package var link: String?

        package var text: String { String(decoding: body, as: UTF8.self) }
    }

    /// Fetches `path` and keeps the first `limit` bytes of the body.
    /// - Parameter parts: called with each part of a successful response's body.
    /// - Throws: `Unreachable`, or `Interrupted` if the node was reached.
    package func get(
        _ path: String, method: HTTPMethod = .get, body: Data? = nil, headers: [(String, String)] = [],
        keeping limit: Int = 16 << 20, timeout: TimeAmount = .seconds(30),
        parts: (ByteBufferView) -> Void = { _ in }
    ) async throws -> Answer {
        let response = try await send(method, path, body.map { .bytes($0) }, headers, timeout: timeout)
        var answer = Answer(status: Int(response.status.code), size: 0, body: [])
        answer.warning = response.headers.first(name: "warning")
        answer.link = response.headers.first(name: "link")
        try await Self.read(response.body) { part in
            answer.size += Int64(part.readableBytes)
            if response.status == .ok { parts(part.readableBytesView) }
            let room = limit - answer.body.count
            if room > 0 { answer.body += part.readableBytesView.prefix(room) }
        }
        return answer
    }

    /// Sends a file with PUT.
    /// - Throws: the same errors as `get`.
    package func put(_ path: String, _ file: FileSlice, headers: [(String, String)] = []) async throws
        -> Answer
    {
        let content = HTTPClientRequest.Body.stream(FileChunkSequence(file: file), length: .known(file.count))
        let response = try await send(.put, path, content, headers, timeout: .hours(12))
        let body = try await response.body.collect(upTo: 1 << 20)
        return Answer(
            status: Int(response.status.code), size: Int64(body.readableBytes),
            body: Array(body.readableBytesView))
    }

    /// Sends a call of a backup or restore, and returns the body of a successful response as a stream.
    /// - Throws: the same errors as `get`, and `CommandFailure` for any other status.
    package func post(_ path: String, _ body: HTTPClientRequest.Body?, headers: [(String, String)])
        async throws
        -> any BodyProducer
    {
        let response = try await send(.post, path, body, headers, timeout: .hours(24 * 7))
        if response.status == .ok { return ReceivedBody(response.body) }
        var text: [UInt8] = []
        try await Self.read(response.body) { if text.count < 1 << 20 { text += $0.readableBytesView } }
        throw FailureFormat.adminEvent.decode(Int(response.status.code), text, loginHint)
    }

    /// Calls `each` for every part of a body as it arrives.
    private static func read(
        _ body: HTTPClientResponse.Body, each: (ByteBuffer) throws -> Void
    ) async throws {
        var parts = body.makeAsyncIterator()
        while true {
            let part: ByteBuffer?
            do { part = try await parts.next() } catch { throw Interrupted(error) }
            guard let part else { return }
            try each(part)
        }
    }

    private func send(
        _ method: HTTPMethod, _ path: String, _ body: HTTPClientRequest.Body?, _ headers: [(String, String)],
        timeout: TimeAmount
    ) async throws -> HTTPClientResponse {
        var request = HTTPClientRequest(url: base + path)
        request.method = .init(rawValue: method.name)
        request.body = body
        request.headers.add(contentsOf: headers)
        request.headers.add(name: "User-Agent", value: "edgenode/\(Version.text)")
        if let token { request.headers.add(name: "Authorization", value: "Bearer \(token)") }
        if let login { request.headers.add(name: "Authorization", value: login) }
        if socket != nil { request.headers.add(name: "Host", value: "localhost") }
        defer { withExtendedLifetime(socket) {} }
        do {
            return try await http.execute(request, timeout: timeout)
        } catch let error as ListenerCheck.Refusal {
            throw Unreachable(base: socket?.path ?? base, reason: error.reason, remedy: error.remedy)
        } catch let error as NIOConnectionError {
            let reason = error.connectionErrors.first.map { "\($0.error)" } ?? "\(error)"
            throw unreachable(reason)
        } catch let error as IOError
            where [ECONNREFUSED, EHOSTUNREACH, ENETUNREACH, ETIMEDOUT, ENOENT, EACCES].contains(
                error.errnoCode)
        {
            throw unreachable(String(cString: strerror(error.errnoCode)))
        } catch let error as HTTPClientError where error == .connectTimeout {
            throw unreachable("the connection timed out")
        } catch {
            // The remaining errors of an HTTPS request are TLS errors.
            guard usesTLS, !(error is HTTPClientError), !(error is IOError)
            else { throw Interrupted(error) }
            let reason = TLSFailure.words(error) ?? "\(error)"
            throw Unreachable(
                base: base, reason: reason,
                remedy: reason == TLSFailure.untrusted
                    ? "run the client-config command that `sudo edgenode tls show` prints on the node, or add its CA certificate to SSL_CERT_FILE or to this machine's trust store"
                    : "check that the node has a certificate for this name; without TLS, use an http:// URL",
                isTLSFailure: true
            )
        }
    }

    private func unreachable(_ reason: String) -> Unreachable {
        var error = Unreachable(base: socket?.path ?? base, reason: reason)
        if isRemote {
            error.remedy =
                "check the URL and the firewall, and that the node is running and its node.listen includes this address"
        } else if access("/lib/systemd/system/edgenode.service", F_OK) == 0 {
            error.remedy += ", or as a service: sudo systemctl start edgenode"
        }
        return error
    }

    /// Sends the request of a route, to the local node or to the one at `--url`.
    /// - Throws: `CommandFailure` with the node's message, `Unreachable` or `Interrupted`.
    package func call<Input, Output>(
        _ route: OperatorRoute<Input, Output>, _ input: Input, progress: @escaping ProgressSink = { _ in }
    ) async throws -> Output {
        let request = try route.request.encode(input)
        let sent = try await send(
            route.rules.method, request.target(at: route.rules.path), request.body.map { .bytes($0) },
            request.headers, timeout: TimeAmount(route.rules.timeout))
        let response = IncomingResponse(
            status: Int(sent.status.code), contentType: sent.headers.first(name: "Content-Type") ?? "",
            contentLength: sent.headers.first(name: "Content-Length").flatMap { Int64($0) },
            body: ReceivedBody(sent.body), progress: progress)
        guard route.response.statuses.contains(response.status) else {
            throw route.rules.failures.decode(
                response.status, try await response.bytes(limit: 1 << 20), loginHint)
        }
        return try await route.response.decode(response)
    }

    /// Sets the type as which `status` decodes the field `site`, for the whole process.
    static func decodeSites(as type: (any SiteStatus.Type)?) { siteType.withLock { $0 = type } }

    /// Returns the node's status, both decoded and as the original text.
    /// - Throws: `CommandFailure` if the server is not a node of this version.
    package func status() async throws -> (report: NodeStatusReport, text: String) {
        let answer = try await get("/api/v1/status")
        guard answer.status == 200 else {
            throw CommandFailure(
                .unavailable,
                "the node responded with status \(answer.status): \(answer.text.prefix(300).trimmed(of: \.isNewline))"
                    + (answer.status == 401 ? loginHint : ""))
        }
        do {
            return (try NodeStatusReport(json: answer.body, site: Self.siteType.withLock { $0 }), answer.text)
        } catch {
            throw CommandFailure(.badData, "the server is not an edgenode of this version: \(error)")
        }
    }
}

extension CommandFailure {
    package init(_ error: NodeClient.Unreachable) {
        self.init(.unavailable, "cannot reach the node at \(error.base) (\(error.reason)); \(error.remedy)")
    }
}

/// Streams the body of a node's response.
private final class ReceivedBody: BodyProducer, @unchecked Sendable {
    // Sendable: only `next` uses the iterator, and it is never called before its previous call has returned.
    private var parts: HTTPClientResponse.Body.AsyncIterator

    init(_ body: HTTPClientResponse.Body) { parts = body.makeAsyncIterator() }

    func next() async throws -> BodyPart? {
        do { return try await parts.next().map { .bytes($0) } } catch { throw NodeClient.Interrupted(error) }
    }

    func cancelled() {}
}
