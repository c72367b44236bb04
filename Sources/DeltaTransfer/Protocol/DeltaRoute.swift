import HTTPFront
import LayerDelta
import RegistryCore
import Support

/// The HTTP form of requests about deltas: `/v2/<name>/_deltas/<digest>` (docs/delta-format.md). No component of a
/// repository name begins with an underscore.
package struct DeltaRoute: Sendable {
    package static let segment = "_deltas"

    /// The repository name as the client wrote it.
    package let path: String
    package let target: Digest
    package private(set) var namespace: String?
    /// Each base, with the name of its repository.
    package private(set) var bases: [(path: String, digest: Digest)] = []
    package private(set) var effort = DeltaEncoder.Effort.normal
    package private(set) var action = DeltaAction.status(after: 0)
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
    private init(path: String, target: Digest, fields: [(String, String)]) throws(WireError) {
        (self.path, self.target) = (path, target)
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
            case "effort": effort = value == "high" ? .high : .normal
            case "after": action = .status(after: try number())
            case "end": action = .bytes(0..<(try number()))
            case "padding": action = .padding(Int(try number(upTo: Int64(DeltaAction.paddingLimit))))
            case "upload": upload = try digest()
            default: break
            }
        }
        guard bases.count <= DeltaFormat.v1.baseLimit else {
            throw .malformed("at most \(DeltaFormat.v1.baseLimit) bases are allowed")
        }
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
        if request.effort == .high { fields.append("effort=high") }
        switch action {
        case .status(let after): fields.append("after=\(after)")
        case .bytes(let range), .layerBytes(let range): fields.append("end=\(range.upperBound)")
        case .padding(let count): fields = ["padding=\(count)"]
        }
        return fields.joined(separator: "&")
    }
}
