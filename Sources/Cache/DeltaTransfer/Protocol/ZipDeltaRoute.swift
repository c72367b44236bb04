import GoModule
import LayerDelta
import RegistryCore
import Support

/// The HTTP form of requests about the delta of a module zip: a query on the zip's own path
/// (Sources/Formats/delta-format.md). A server that does not know the query sends the zip.
package enum ZipDeltaRoute: Equatable, Sendable {
    /// Asks for the `ZipDescription`.
    case describe
    /// Asks for the `ZipDescription`, followed by the `DeltaStatus` if the zip is small. This saves a round trip. The
    /// digest of the request's target is a placeholder.
    case describeWithStatus(DeltaRequest)
    case delta(DeltaRequest, DeltaAction)

    /// Distinguishes the responses from a zip.
    package static let contentType = "application/vnd.edgenode.delta"

    /// The sizes, in bytes, of the zips whose status follows their description. A larger zip may be faster without a
    /// delta, which the receiver decides.
    package static let sizesWithStatus: ClosedRange<Int64> = (8 << 10)...(1 << 20)
    /// Stands for the digest of a zip that has not been described yet.
    static let unknownDigest = Digest(of: [UInt8]())

    /// Returns nil if the query is not about a delta.
    package init?(_ zip: ModuleFile, query: String) throws(WireError) {
        guard let fields = try? RegistryRequest.all(of: query),
            let subject = fields.first(where: { $0.0 == "delta" })?.1
        else { return nil }
        if subject == "describe", !fields.contains(where: { $0.0 == "base" }) {
            self = .describe
            return
        }
        guard let digest = subject == "describe" ? Self.unknownDigest : try? Digest(parsing: subject) else {
            throw .malformed("delta must be \"describe\" or a digest")
        }
        let route = try DeltaRoute(path: "", target: digest, fields: fields.filter { $0.0 != "base" })
        var request = DeltaRequest(
            target: LayerName(zip, digest), bases: [], effort: route.effort, format: route.format)
        if case .status = route.action { request.poll = route.poll }
        for (name, value) in fields where name == "base" {
            let parts = value.split(separator: "@")
            guard request.bases.count < DeltaFormat.v1.baseLimit else {
                throw .malformed("at most \(DeltaFormat.v1.baseLimit) bases are allowed")
            }
            guard parts.count == 2, let version = try? ModuleVersion(parts[0]),
                let digest = try? Digest(parsing: parts[1]),
                let base = try? ModuleFile(ModuleIdentity(path: zip.module.path, version: version), .zip)
            else { throw .malformed("base must have the form VERSION@DIGEST") }
            request.bases.append(LayerName(base, digest))
        }
        self = subject == "describe" ? .describeWithStatus(request) : .delta(request, route.action)
    }

    var query: String {
        switch self {
        case .describe: "delta=describe"
        case .describeWithStatus(let request): "delta=describe" + Self.fields(request, .status(after: 0))
        case .delta(let request, let action): "delta=\(request.target.digest)" + Self.fields(request, action)
        }
    }

    private static func fields(_ request: DeltaRequest, _ action: DeltaAction) -> String {
        var request = request
        let bases = exchange(&request.bases, with: []).compactMap { base in
            base.zip.map {
                "&base=\($0.module.version.text.split(separator: "+").joined(separator: "%2B"))@\(base.digest)"
            }
        }
        return bases.joined() + "&" + DeltaRoute.query(request, action) { _ in "" }
    }
}

/// The bytes that a node has for a module version. Unlike a layer, a zip is not named by its digest.
package enum ZipDescription: Equatable, Sendable {
    /// The node has no delta for the zip.
    case unavailable
    case fetching
    case stored(Digest, size: Int64)

    package var encoded: [UInt8] {
        guard case .stored(let digest, let size) = self else { return [self == .fetching ? 1 : 0] }
        var writer = WireWriter()
        writer.write(UInt8(2))
        digest.write(to: &writer)
        writer.writeNumber(UInt64(size))
        return writer.bytes
    }

    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        switch try reader.read(UInt8.self) {
        case 1: self = .fetching
        case 2: self = .stored(try Digest(from: &reader), size: Int64(try reader.readNumber(limit: 1 << 50)))
        default: self = .unavailable
        }
    }
}

extension ModuleFile {
    /// Returns nil for the name of anything but a zip.
    package init?(zip name: ReferenceName) {
        guard name.text.hasSuffix(".zip") else { return nil }
        self.init(name)
    }
}
