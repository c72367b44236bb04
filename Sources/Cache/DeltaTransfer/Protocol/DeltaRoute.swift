import HTTPFront
import LayerDelta
import RegistryCore
import Support

/// The HTTP form of requests about deltas: `/v2/<name>/_deltas/<digest>` (Sources/Formats/delta-format.md). No component
/// of a repository name begins with an underscore.
package struct DeltaRoute: Sendable {
    package static let segment = "_deltas"

    /// The repository name as the client wrote it.
    package let path: String
    package let target: Digest
    package private(set) var namespace: String?
    /// Each base, with the name of its repository.
    package private(set) var bases: [(path: String, digest: Digest)] = []
    /// The layers of a `BaseOffer`.
    package private(set) var held: [(path: String, prefix: UInt32, isRelated: Bool)] = []
    package private(set) var acceptsNone = false
    /// The newest format that both nodes know.
    package private(set) var format = DeltaFormat.v1
    /// Whether the client only asks for `format`, before it pushes a delta.
    package var asksForFormat: Bool { action == .padding(0) && format != .v1 }
    package private(set) var effort = DeltaEncoder.Effort.normal
    package private(set) var action = DeltaAction.status(after: 0)
    package private(set) var poll = StatusPoll()
    /// For a push, the blob that contains the delta.
    package private(set) var upload: Digest?

    /// Returns the path of the blob that a request target is about, or nil if it is not about a delta.
    package static func blobTarget(of target: String) -> String? {
        // Cache hits pass through here, so other targets are rejected without an allocation.
        guard let slash = target.utf8.lastIndex(of: UInt8(ascii: "/")),
            target.utf8[..<slash].reversed().starts(with: segment.utf8.reversed())
        else { return nil }
        let parts = target.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count >= 5, parts[1] == "v2", parts[parts.count - 2] == segment else { return nil }
        return (parts.dropLast(2) + ["blobs", parts[parts.count - 1]]).joined(separator: "/")
    }

    package init(_ request: Request) throws(RegistryError) {
        let asked = try RegistryRequest(target: Self.blobTarget(of: request.target) ?? "", query: nil)
        guard case .blob(let digest) = asked.endpoint else { throw .unknownEndpoint }
        let fields = try RegistryRequest.all(of: request.query ?? "")
        do { try self.init(path: asked.path, target: digest, fields: fields) } catch {
            throw RegistryError(.badRequest, .unsupported, "invalid request for a delta: \(error)")
        }
    }

    /// - Parameter fields: the decoded query parameters.
    /// - Throws: `WireError.malformed` for an invalid parameter.
    init(path: String, target: Digest, fields: [(String, String)]) throws(WireError) {
        (self.path, self.target) = (path, target)
        var (chunks, start, end): ([UInt8]?, Int64, Int64?) = (nil, 0, nil)
        for (name, value) in fields {
            func number(upTo limit: Int64 = 1 << 50) throws(WireError) -> Int64 {
                guard let number = Int64(value), (0...limit).contains(number) else {
                    throw .malformed("\(name) must be a number from 0 to \(limit)")
                }
                return number
            }
            let parts = value.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
            func digest() throws(WireError) -> Digest {
                do { return try Digest(parsing: parts[parts.count - 1]) } catch {
                    throw .malformed("\(name): \(error)")
                }
            }
            switch name {
            case "ns": namespace = namespace ?? (value.isEmpty ? nil : value)
            case "base": bases.append((parts.count == 2 ? String(parts[0]) : path, try digest()))
            case "related", "other":
                for text in parts[parts.count - 1].split(separator: ".") {
                    guard text.utf8.count == 8, let prefix = UInt32(text, radix: 16),
                        held.count < BaseOffer.limit
                    else {
                        throw .malformed(
                            "\(name) takes up to \(BaseOffer.limit) digest prefixes of 8 hexadecimal digits")
                    }
                    held.append((parts.count == 2 ? String(parts[0]) : path, prefix, name == "related"))
                }
            case "recompress": acceptsNone = value == "1"
            case "format": format = DeltaFormat(atMost: try number())
            case "effort": effort = value == "high" ? .high : .normal
            case "after": action = .status(after: try number())
            case "background": poll.isBackground = value == "1"
            case "wait":
                poll.hold = max(StatusPoll.briefHold, min(.seconds(try number()), StatusPoll.longestHold))
            case "inline": poll.includesBytes = value == "1"
            case "brief": poll.prefersChunks = value == "1"
            case "from": start = try number(upTo: ChunkReply.sizeLimit)
            case "end":
                end = try number()
                action = .bytes(0..<(end ?? 0))
            case "chunks":
                chunks = Self.decode(value)
                guard chunks?.count ?? .max <= ChunkSender.requestLimit else {
                    throw .malformed("chunks takes up to \(ChunkSender.requestLimit) bytes in base64url")
                }
            case "padding": action = .padding(Int(try number(upTo: Int64(DeltaAction.paddingLimit))))
            case "upload": upload = try digest()
            default: break
            }
        }
        if let chunks {
            let end = min(end ?? .max, start + DeltaAction.chunkPartLimit)
            guard start < end else { throw .malformed("end must be greater than from") }
            action = chunks.isEmpty ? .summary : .chunks(chunks, start..<end)
        }
        guard bases.count <= format.baseLimit else {
            throw .malformed("at most \(format.baseLimit) bases are allowed")
        }
        if namespace == nil { held.removeAll { $0.path != path } }
        guard namespace != nil || bases.allSatisfy({ $0.path == path }) else {
            throw .malformed("a base in another repository requires the parameter ns")
        }
    }

    /// Returns the query for a request. The start of a range goes into the `Range` header.
    /// - Parameter path: returns the server's name for a repository other than the target's.
    static func query(_ request: DeltaRequest, _ action: DeltaAction, path: (LayerName) -> String) -> String {
        var fields = request.bases.map {
            "base=" + ($0.repository == request.target.repository ? "" : path($0) + "@") + "\($0.digest)"
        }
        for group in request.held.groups {
            let name = LayerName(group[0].repository, request.target.digest)
            let field =
                (group[0].isRelated ? "related=" : "other=")
                + (name == request.target ? "" : path(name) + "@")
            fields.append(field + group.map(\.hex).joined(separator: "."))
        }
        if request.held.acceptsNone { fields.append("recompress=1") }
        if request.format != .v1 { fields.append("format=\(request.format.rawValue)") }
        if request.effort == .high { fields.append("effort=high") }
        switch action {
        case .status(let after): fields += ["after=\(after)"] + request.poll.queryFields
        case .bytes(let range), .layerBytes(let range): fields.append("end=\(range.upperBound)")
        case .padding(let count): fields = ["padding=\(count)"]
        // An earlier release sees only the padding, and sends an empty response.
        case .summary: fields = ["padding=0", "chunks="]
        case .chunks(let query, let range):
            fields =
                ["padding=0", "chunks=" + encode(query)] + (request.effort == .high ? ["effort=high"] : [])
            if range.lowerBound > 0 { fields.append("from=\(range.lowerBound)") }
            if range.count < DeltaAction.chunkPartLimit { fields.append("end=\(range.upperBound)") }
        }
        return fields.joined(separator: "&")
    }

    /// Encodes bytes as base64url without padding.
    private static func encode(_ bytes: [UInt8]) -> String {
        String(Base64.encode(bytes).compactMap { $0 == "=" ? nil : $0 == "+" ? "-" : $0 == "/" ? "_" : $0 })
    }

    private static func decode(_ text: String) -> [UInt8]? {
        let padding = String(repeating: "=", count: -text.utf8.count & 3)
        return text.isEmpty
            ? [] : Base64.decode(String(text.map { $0 == "-" ? "+" : $0 == "_" ? "/" : $0 }) + padding)
    }
}
