import ChunkStore
import PullThrough
import Support

import struct FoundationEssentials.Date

extension BundleManifest {
    /// Encodes the manifest for a bundle. Equal manifests have equal encodings.
    public func encoded() throws -> [UInt8] {
        var bytes: [UInt8] = []
        func append(_ line: some Encodable) throws {
            let start = bytes.count
            bytes += try JSONCoding.encode(line)
            bytes.append(UInt8(ascii: "\n"))
            guard bytes.count - start <= Self.maximumLine else {
                throw BundleError.tooLarge("a line of the manifest has \(bytes.count - start) bytes")
            }
        }
        for object in objects {
            try append(
                ObjectLine(
                    object: "\(object.digest)", size: object.size, absent: object.isAbsent ? true : nil,
                    delta: object.deltaSize))
            for reference in object.references { try append(ReferenceLine(reference)) }
        }
        return bytes
    }

    /// Parses a manifest whose signature has been verified.
    /// - Throws: `BundleError.malformedManifest` naming the line, or `.tooLarge`.
    public init(parsing bytes: [UInt8]) throws(BundleError) {
        guard bytes.isEmpty || bytes.last == UInt8(ascii: "\n") else {
            throw .malformedManifest(line: 0, "the last line has no newline")
        }
        var objects: [BundleObject] = []
        var names = 0
        var number = 0
        var rest = bytes[...]
        while let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
            number += 1
            let line = rest[..<end]
            rest = rest[(end + 1)...]
            func malformed(_ what: String) -> BundleError { .malformedManifest(line: number, what) }
            guard line.count < Self.maximumLine else {
                throw malformed("the line is longer than \(Self.maximumLine) bytes")
            }
            let parsed: AnyLine
            do { parsed = try JSONCoding.decode(AnyLine.self, from: line) } catch {
                throw malformed("not a valid manifest entry")
            }
            guard parsed.unknown == nil else { throw malformed("unknown key \(parsed.unknown ?? "")") }
            if let object = parsed.object {
                guard objects.count < Self.maximumObjects else {
                    throw .tooLarge("too many objects")
                }
                if let last = objects.last, last.references.isEmpty {
                    throw malformed("the previous object has no name entry after it")
                }
                do { objects.append(try object.parsed()) } catch { throw malformed("\(error)") }
            } else if let reference = parsed.reference, !objects.isEmpty {
                names += 1
                guard names <= Self.maximumReferences else { throw .tooLarge("too many names") }
                let last = objects.count - 1
                do {
                    let found = try reference.reference(to: objects[last])
                    objects[last].references.append(found)
                } catch { throw malformed("\(error)") }
            } else {
                throw malformed("the entry is neither an object nor a name of an object")
            }
        }
        try self.init(objects)
    }
}

private struct ObjectLine: Codable {
    var object: String
    var size: Int64
    var absent: Bool?
    var delta: Int64?

    func parsed() throws -> BundleObject {
        guard absent != false else { throw SourceError("absent must be true or omitted") }
        return BundleObject(
            digest: try Digest(parsing: object), size: size, isAbsent: absent == true, deltaSize: delta,
            references: [])
    }
}

private struct ReferenceLine: Codable {
    /// The maximum length of an origin or a validator in bytes.
    private static let maximumText = 1024

    var reference: String
    var origin: String
    var learned: Int64
    var checked: Int64
    var verification: String
    var access: String
    var type: String?
    var validator: String?
    var h1: String?

    init(_ found: Reference) {
        reference = found.name.text
        origin = found.origin.text
        learned = found.learned.milliseconds
        checked = found.checked.milliseconds
        verification = found.verified.manifestValue
        access = found.access == .public ? "public" : "private"
        type = found.contentType
        validator = found.upstreamValidator
        h1 = found.h1
    }

    func reference(to object: BundleObject) throws -> Reference {
        guard let verified = Verification.allCases.first(where: { $0.manifestValue == verification }) else {
            throw SourceError("unknown verification \(verification.prefix(40))")
        }
        guard access == "public" || access == "private" else {
            throw SourceError("unknown visibility \(access.prefix(40))")
        }
        for text in [origin, type, validator, h1].compactMap({ $0 }) {
            guard text.utf8.count <= Self.maximumText, text.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f })
            else {
                throw SourceError(
                    "a value is longer than \(Self.maximumText) bytes or contains control characters")
            }
        }
        // Accept dates from a wrong clock, but none beyond the year 10000.
        let times = 0...(Int64(253_402_300_800_000))
        guard times.contains(learned), times.contains(checked) else {
            throw SourceError("a timestamp is out of range")
        }
        return Reference(
            name: try ReferenceName(reference), digest: object.digest, size: object.size,
            learned: Date(milliseconds: learned), checked: Date(milliseconds: checked),
            origin: Origin(origin),
            validator: validator, contentType: type, verified: verified,
            access: access == "public" ? .public : .private, h1: h1)
    }
}

/// Decodes either kind of line and detects unknown keys.
private struct AnyLine: Decodable {
    var object: ObjectLine?
    var reference: ReferenceLine?
    var unknown: String?

    private static let objectKeys: Set = ["object", "size", "absent", "delta"]
    private static let referenceKeys: Set = [
        "reference", "origin", "learned", "checked", "verification", "access", "type", "validator", "h1",
    ]

    init(from decoder: any Decoder) throws {
        let keys = Set(try decoder.container(keyedBy: JSONCoding.Key.self).allKeys.map(\.stringValue))
        let isObject = keys.contains("object")
        unknown = keys.subtracting(isObject ? Self.objectKeys : Self.referenceKeys).min()
        guard unknown == nil else { return }
        if isObject {
            object = try ObjectLine(from: decoder)
        } else {
            reference = try ReferenceLine(from: decoder)
        }
    }
}

extension Verification {
    fileprivate var manifestValue: String {
        switch self {
        case .unverified: "unverified"
        case .verified: "verified"
        case .pinnedAtFirstSight: "pinned"
        case .notApplicable: "none"
        }
    }
}
