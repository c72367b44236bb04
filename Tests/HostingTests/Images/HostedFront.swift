import Access
import ChunkStore
import Foundation
import Hosting
import Logging
import OCI
import Routing
import Support

@testable import ProxyTestSupport

/// A node that hosts the registry `site`, and clients that push to it over HTTP.
struct HostedFront: Sendable {
    let front: RegistryFront
    /// Of the token that may push.
    static let secret = "edgenode_\(String(repeating: "a", count: 43))"
    /// What every request says besides.
    var login = ["Authorization: Bearer \(Self.secret)"]

    static func serving(
        in directory: String? = nil, as node: Int = 1, on mesh: PeerMesh? = nil, capacity: Int64 = 0,
        _ change: (inout HostedRegistry) throws -> Void = { _ in },
        _ body: (HostedFront) async throws -> Void
    ) async throws {
        var changed = HostedRegistry(host: try RegistryHost("site"))
        try change(&changed)
        let hosted = changed
        var access = AccessSettings()
        access.tokens = [AccessToken(secret: secret, name: "ci", role: .viewer)]
        access.challenges = hosted.wantsLogins
        access.lists = [hosted.accessList]
        let rules = try AccessRules(access, logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let settings = try RegistryNode.Settings.with { settings in
            settings.upstreams.append(RegistryUpstream(hosting: hosted))
            settings.access = rules
            settings.directory = directory
            if let mesh { settings.peers = { _ in mesh.reach(of: node) } }
            settings.store = { $0.capacity = capacity }
        }
        try await RegistryNode.runningWithHosting(FakeRegistry(), settings) { running in
            mesh?.add(node, running.coordinator, hosting: running.host)
            try await RegistryFront.serving(running) { try await body(HostedFront(front: $0)) }
        }
    }

    func ask(
        _ method: String, _ path: String, _ fields: [String] = [], body: [UInt8]? = nil
    ) async throws -> RegistryFront.Answer {
        let path = path.hasPrefix("/v2/") ? path : "/v2/site/\(path)"
        return try await front.ask(method, path, fields + login, body: body)
    }

    enum Way: CaseIterable { case postOnly, postAndPut, stream, chunks, chunksAndPut }

    /// Pushes a blob.
    /// - Returns: the last answer.
    @discardableResult
    func push(
        _ bytes: [UInt8], to name: String, _ way: Way = .postAndPut, as digest: Digest? = nil
    ) async throws -> RegistryFront.Answer {
        let end = "digest=\(digest ?? Digest(of: bytes))"
        if way == .postOnly { return try await ask("POST", "\(name)/blobs/uploads/?\(end)", body: bytes) }
        var location = try await ask("POST", "\(name)/blobs/uploads/", body: []).headers["location"] ?? ""
        if way == .postAndPut { return try await ask("PUT", "\(location)?\(end)", body: bytes) }
        let half = bytes.count / 2
        let ranges =
            way == .stream ? [0..<bytes.count] : way == .chunks ? [0..<half, half..<bytes.count] : [0..<half]
        for range in ranges {
            let field = way == .stream ? [] : ["Content-Range: \(range.lowerBound)-\(range.upperBound - 1)"]
            let answer = try await ask("PATCH", location, field, body: Array(bytes[range]))
            guard answer.status == 202, answer.headers["range"] == "0-\(range.upperBound - 1)" else {
                return answer
            }
            location = answer.headers["location"] ?? ""
        }
        return try await ask(
            "PUT", "\(location)?\(end)", body: way == .chunksAndPut ? Array(bytes[half...]) : [])
    }

    /// Pushes an image with all that it lists.
    /// - Returns: what came of the manifest.
    @discardableResult
    func push(
        _ image: TestImage, to name: String, _ reference: String
    ) async throws -> RegistryFront.Answer {
        for blob in image.layers + [image.config] {
            try await push(blob, to: name, as: Digest(image.digest.algorithm, of: blob))
        }
        return try await put(image, to: name, reference)
    }

    func put(_ image: TestImage, to name: String, _ reference: String) async throws -> RegistryFront.Answer {
        try await ask(
            "PUT", "\(name)/manifests/\(reference)", ["Content-Type: \(image.type)"], body: image.manifest)
    }
}
