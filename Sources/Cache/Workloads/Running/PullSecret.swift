import OCI
import Prefetch
import Support
import Upstream

import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// The logins in a Kubernetes pull secret. They are matched to images by the kubelet's rules, which differ from
/// docker's: host names may have wildcards, every matching entry is tried, and credential helpers are ignored.
struct PullSecret: Sendable, Equatable {
    private struct Entry: Decodable {
        var auth: String?
        var username: String?
        var password: String?

        var credential: UpstreamCredential? {
            var text = "\(username ?? ""):\(password ?? "")"
            if let auth, !auth.isEmpty {
                let padded = auth + String(repeating: "=", count: (4 - auth.utf8.count % 4) % 4)
                text = Base64.decode(padded).flatMap { String(validating: $0, as: UTF8.self) } ?? ""
            }
            let parts = text.utf8.split(
                separator: UInt8(ascii: ":"), maxSplits: 1, omittingEmptySubsequences: false
            )
            .map { String(decoding: $0, as: UTF8.self) }
            return parts.count == 2 && !parts[0].isEmpty ? .basic(user: parts[0], password: parts[1]) : nil
        }
    }

    /// By key, such as `*.corp.example` or `https://quay.io/team`.
    private let logins: [String: UpstreamCredential]

    /// - Parameter data: the `data` of the Secret.
    /// - Throws: an error that quotes nothing from the Secret.
    init(data: [String: String]) throws(ContentFailure) {
        struct Configuration: Decodable { var auths: [String: Entry] }
        func decode<Value: Decodable>(_ type: Value.Type, _ key: String) -> Value? {
            data[key].flatMap { Base64.decode($0) }.flatMap {
                try? JSONDecoder().decode(type, from: Data($0))
            }
        }
        let entries =
            decode(Configuration.self, ".dockerconfigjson")?.auths
            ?? decode([String: Entry].self, ".dockercfg")
        logins = (entries ?? [:]).compactMapValues(\.credential)
        guard !logins.isEmpty else {
            throw ContentFailure(
                .invalid,
                "it contains no registry login; create it with kubectl create secret docker-registry")
        }
    }

    /// Returns the matching logins, the most specific first.
    func credentials(for repository: Repository) -> [UpstreamCredential] {
        logins.filter { Self.matches($0.key, repository) }.sorted { $0.key > $1.key }.map(\.value)
    }

    private static func matches(_ key: String, _ repository: Repository) -> Bool {
        let location = key.trimmingPrefix("https://").trimmingPrefix("http://")
        var host = location.prefix { $0 != "/" }.lowercased()
        var path = location.drop { $0 != "/" }
        if path.hasPrefix("/v1/") || path.hasPrefix("/v2/") { path = path.dropFirst(3) }
        if ["index.docker.io", "registry-1.docker.io"].contains(host) { host = RegistryHost.dockerHub.text }
        func labels(_ host: String) -> [String] {
            host.replacing(":", with: ".:").split(separator: ".").map(String.init)
        }
        let (patterns, names) = (labels(host), labels(repository.registry.text))
        return patterns.count == names.count
            && zip(patterns, names).allSatisfy { TextPattern($0).matches($1) }
            && "/\(repository.name)".hasPrefix(path)
    }
}
