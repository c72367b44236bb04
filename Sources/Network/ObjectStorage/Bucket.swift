import CCipher
import Glibc
import NIOCore
import NIOPosix
import Support
import Synchronization
import Upstream

import struct FoundationEssentials.Date

/// A client for the objects below one prefix of an S3-compatible bucket. It uses no conditional requests, and needs the
/// server to show a write or deletion in every later read and listing.
package final class Bucket: Sendable {
    package struct Entry: Sendable {
        /// Without the location's prefix.
        package let key: String
        package let size: Int64
        package let modified: Date
    }

    struct Call {
        var verb = "GET"
        var key: String?
        var query: Signer.Fields = [:]
        var body: [UInt8]?
        var span: UpstreamRequest.Span?
        var limit: Int64 = 8 << 20
        /// The server's time after which it must refuse the request.
        var deadline: Date?
    }

    /// How long a request without a body waits for its response.
    package static let timeout = Duration.seconds(10)

    package let location: BucketLocation
    package let settings: BucketSettings
    /// Bounds the memory of all uploads together.
    let partSlots = AsyncSemaphore(4)
    private let transport: any UpstreamTransport
    private let credentials: CredentialSource
    private let base: UpstreamURL
    /// The `Date` of a recent response, and when it arrived.
    private let clock = Mutex<(server: Date, local: ContinuousClock.Instant)?>(nil)

    package init(
        _ location: BucketLocation, _ settings: BucketSettings, aws: AWSSettings,
        transport: any UpstreamTransport
    ) {
        (self.location, self.settings, self.transport) = (location, settings, transport)
        credentials = CredentialSource(aws, region: settings.region, transport: transport)
        let endpoint =
            settings.endpoint
            ?? UpstreamURL(
                origin: UpstreamOrigin(scheme: .https, host: "s3.\(settings.region).amazonaws.com"))
        let (origin, isAmazon) = (endpoint.origin, settings.endpoint == nil && !location.bucket.contains("."))
        base =
            settings.addressing == .host || settings.addressing == .auto && isAmazon
            ? UpstreamURL(
                origin: UpstreamOrigin(
                    scheme: origin.scheme, host: "\(location.bucket).\(origin.host)", port: origin.port))
            : endpoint.appending(location.bucket)
    }

    /// The server's time, up to a second early. Before the first response, it is this machine's.
    package var now: Date {
        clock.withLock { $0.map { $0.server.addingTimeInterval((.now - $0.local) / .seconds(1)) } } ?? .now
    }

    /// Says how far this machine's clock is from the server's, if that is more than five minutes.
    package var clockWarning: String? {
        let minutes = Int((Date.now.timeIntervalSince(now) / 60).rounded())
        return abs(minutes) <= 5
            ? nil
            : "this machine's clock is \(abs(minutes)) minutes \(minutes > 0 ? "ahead of" : "behind") that of \(location)"
    }

    /// Opens an object, or a range of it.
    package func open(_ key: String, span: UpstreamRequest.Span? = nil, limit: Int64 = .max)
        async throws(BucketError) -> UpstreamResponse
    {
        try await send(Call(key: key, span: span, limit: limit))
    }

    /// Returns a small object, or nil if it does not exist.
    package func bytes(of key: String, limit: Int64) async throws(BucketError) -> [UInt8]? {
        do { return try await whole(Call(key: key, limit: limit)) } catch {
            guard error.kind == .notFound else { throw error }
            return nil
        }
    }

    /// Returns nil if the object does not exist.
    package func size(of key: String) async throws(BucketError) -> Int64? { try await head(key)?.size }

    /// Returns nil if the object does not exist.
    package func head(_ key: String) async throws(BucketError) -> (size: Int64, entityTag: String?)? {
        do {
            let response = try await send(Call(verb: "HEAD", key: key))
            _ = try? await response.body.whole()
            return (response.metadata.length ?? 0, response.metadata.entityTag)
        } catch {
            if error.kind == .notFound { return nil }
            // A response to HEAD has no body that names the cause.
            if error.kind != .unavailable {
                _ = try await whole(
                    Call(query: ["list-type": "2", "max-keys": "1", "prefix": location.prefix]))
            }
            throw error
        }
    }

    /// - Parameter deadline: the server's time after which the write must not take effect.
    package func put(_ key: String, _ bytes: [UInt8], before deadline: Date? = nil) async throws(BucketError)
    {
        _ = try await whole(Call(verb: "PUT", key: key, body: bytes, deadline: deadline))
    }

    package func delete(_ key: String, before deadline: Date? = nil) async throws(BucketError) {
        do { _ = try await whole(Call(verb: "DELETE", key: key, deadline: deadline)) } catch {
            guard error.kind == .notFound else { throw error }
        }
    }

    /// Returns the objects whose keys begin with `prefix`, sorted.
    /// - Parameter limit: no further page is requested once there are this many.
    package func list(_ prefix: String, limit: Int = .max) async throws(BucketError) -> [Entry] {
        var (entries, query) = ([Entry](), ["list-type": "2", "prefix": location.prefix + prefix])
        while true {
            let reply = XMLFragment(try await whole(Call(query: query)))
            guard let page = reply.elements("ListBucketResult").first else { throw invalid("listing") }
            for item in page.elements("Contents") {
                guard let key = item["Key"], key.hasPrefix(location.prefix + prefix),
                    let size = item["Size"].flatMap({ Int64($0) }),
                    let modified = item["LastModified"].flatMap({
                        try? Date($0.prefix(19) + "Z", strategy: .iso8601)
                    })
                else { throw invalid("listing") }
                entries.append(
                    Entry(key: String(key.dropFirst(location.prefix.count)), size: size, modified: modified))
            }
            guard page["IsTruncated"] == "true", entries.count < limit else { return entries }
            guard let token = page["NextContinuationToken"],
                query.updateValue(token, forKey: "continuation-token") != token
            else { throw invalid("listing") }
        }
    }

    func invalid(_ response: String) -> BucketError {
        BucketError(.refused, "\(location): the server sent an invalid \(response); check bucket.endpoint")
    }

    func whole(_ call: Call) async throws(BucketError) -> [UInt8] {
        try await perform(call, readsBody: true).body
    }

    func send(_ call: Call) async throws(BucketError) -> UpstreamResponse {
        try await perform(call, readsBody: false).response
    }

    /// Sends a request, and repeats it after transient errors with exponential backoff and jitter.
    private func perform(_ call: Call, readsBody: Bool) async throws(BucketError) -> (
        response: UpstreamResponse, body: [UInt8]
    ) {
        var headers = Signer.Fields()
        // Not all servers check the SHA-256 of a body.
        if let body = call.body { headers["content-md5"] = await Self.checksum(of: body) }
        var backoff = Backoff(initial: .milliseconds(40), maximum: .seconds(2))
        while true {
            let (request, time) = (try await request(call, headers), now)
            var failure: BucketError
            do throws(UpstreamFailure) {
                let response = try await transport.get(request)
                noteTime(response.metadata.date)
                let body = readsBody ? try await response.body.whole() : []
                // CompleteMultipartUpload sends the status 200 before it knows the result.
                guard call.verb == "POST", let error = XMLFragment(body).elements("Error").first else {
                    return (response, body)
                }
                failure = BucketError(status: 200, error, at: location, region: settings.region)
            } catch {
                failure = BucketError(error, at: location, region: settings.region)
                if case .refused(let refusal) = error { noteTime(refusal.date) }
            }
            if failure.kind == .credentials { credentials.wereRejected() }
            let wasSkewed = abs(now.timeIntervalSince(time)) > 300
            let retries = max(failure.retries, wasSkewed ? 2 : failure.kind == .credentials ? 1 : 0)
            let pause = backoff.next() * (failure.retries > 0 ? Double.random(in: 1...2) : 0)
            if backoff.failures <= retries, (try? await Task.sleep(for: pause)) != nil { continue }
            if let deadline = call.deadline, now >= deadline {
                failure = BucketError(.unavailable, "\(location): a lock expired before the request arrived")
            }
            throw failure
        }
    }

    private func request(_ call: Call, _ headers: Signer.Fields) async throws(BucketError) -> UpstreamRequest
    {
        let path =
            call.key.map { base.appending(PercentEncoding.encodePath(location.prefix + $0)).path }
            ?? base.path
        let url = UpstreamURL(
            origin: base.origin, path: path, query: call.query.isEmpty ? nil : Signer.encode(call.query))
        var request = UpstreamRequest(url, limit: call.limit, span: call.span, authorization: .none)
        if call.verb == "HEAD" { request.method = .head }
        if call.verb != "GET", let verb = UpstreamWriteRequest.Verb(rawValue: call.verb) {
            request.method = .change(UpstreamWriteRequest(verb, body: call.body.map { .bytes($0) } ?? .none))
        }
        // A body may be as slow as 64 KiB/s, and a server may take long to join the parts of an upload.
        request.timeout =
            Self.timeout + .seconds((call.body?.count ?? 0) >> 16 + (call.query["uploadId"] == nil ? 0 : 120))
        // A server refuses a presigned URL from the future, and `now` may be ahead of one of its machines.
        let (keys, time) = (
            try await credentials.current(), now.addingTimeInterval(call.deadline == nil ? 0 : -30)
        )
        let signer = Signer(keys, region: settings.region, service: "s3", time: time)
        if let deadline = call.deadline {
            guard deadline > now else {
                throw BucketError(.unavailable, "\(location): a lock expired before the request was sent")
            }
            request.url = signer.presigned(
                call.verb, url, headers, seconds: Int(deadline.timeIntervalSince(time)))
            request.ownHeaders = headers
        } else {
            request.ownHeaders = signer.headers(
                call.verb, url, headers,
                payload: call.body == nil ? Digest(of: []).hex : Signer.unsignedPayload)
        }
        return request
    }

    private func noteTime(_ header: String?) {
        guard let time = header.flatMap({ HTTPDate($0)?.seconds }) else { return }
        clock.withLock { $0 = (Date(timeIntervalSince1970: Double(time)), .now) }
    }

    private static func checksum(of bytes: [UInt8]) async -> String {
        @Sendable func compute() -> String {
            var sum = [UInt8](repeating: 0, count: 16)
            EVP_Digest(bytes, bytes.count, &sum, nil, EVP_md5(), nil)
            return Base64.encode(sum)
        }
        return bytes.count <= 64 << 10
            ? compute() : (try? await NIOThreadPool.singleton.runIfActive(compute)) ?? ""
    }
}
