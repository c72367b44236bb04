import ChunkStore
import Support

/// One object of a bundle, with the names that point at it.
public struct BundleObject: Sendable, Equatable {
    public var digest: Digest
    /// The size in bytes.
    public var size: Int64
    /// Whether the object is omitted because the target's inventory lists it.
    public var isAbsent = false
    /// The size of the layer delta that the file has in place of the object.
    public var deltaSize: Int64?
    /// One or more references, each with the object's digest and size.
    public var references: [Reference]

    /// The number of bytes that the object takes up in the file.
    public var storedSize: Int64 { isAbsent ? 0 : deltaSize ?? size }
}

/// The list of a bundle's objects, in file order (Sources/Hosted/bundle-format.md).
public struct BundleManifest: Sendable, Equatable {
    public static let maximumObjects = 1 << 18
    public static let maximumReferences = 1 << 20
    /// The maximum size in bytes of one object, and of all objects together.
    public static let maximumObject: Int64 = 1 << 40
    public static let maximumTotal: Int64 = 1 << 50
    /// The maximum length of a line in bytes.
    static let maximumLine = 8192
    /// The prefix of the name of a rollout's signed list.
    package static let rolloutPrefix = "rollout/"
    /// The name of the Go vulnerability database, in a bundle and in the store.
    static let databaseName = "vulndb/go"

    public let objects: [BundleObject]

    /// - Throws: `BundleError.tooLarge`, or `.malformedManifest` for an object without a name, or for a
    ///   duplicate digest or name.
    public init(_ objects: [BundleObject]) throws(BundleError) {
        guard objects.count <= Self.maximumObjects else {
            throw .tooLarge(
                "\(objects.count) objects, at most \(Self.maximumObjects) allowed; split it into several bundles"
            )
        }
        var digests: Set<Digest> = []
        var names: Set<ReferenceName> = []
        var total: Int64 = 0
        for object in objects {
            guard (0...Self.maximumObject).contains(object.size) else {
                throw .tooLarge("\(object.digest) has \(object.size) bytes")
            }
            if let delta = object.deltaSize, object.isAbsent || !(1..<max(1, object.size)).contains(delta) {
                throw .malformedManifest(line: 0, "\(object.digest) has an invalid delta size")
            }
            total += object.size
            guard total <= Self.maximumTotal else { throw .tooLarge("more than \(Self.maximumTotal) bytes") }
            guard digests.insert(object.digest).inserted else {
                throw .malformedManifest(line: 0, "\(object.digest) is listed twice")
            }
            guard !object.references.isEmpty else {
                throw .malformedManifest(line: 0, "no name refers to \(object.digest)")
            }
            for reference in object.references where !names.insert(reference.name).inserted {
                throw .malformedManifest(line: 0, "\(reference.name) is listed twice")
            }
        }
        guard names.count <= Self.maximumReferences else {
            throw .tooLarge(
                "\(names.count) names, at most \(Self.maximumReferences) allowed; split it into several bundles"
            )
        }
        self.objects = objects
    }

    /// The total size of the objects that are present in the bundle.
    public var contentSize: Int64 { objects.reduce(0) { $0 + $1.storedSize } }

    /// The offset of each object, relative to the start of the first.
    public var offsets: [Int64] {
        var offsets: [Int64] = []
        offsets.reserveCapacity(objects.count)
        var next: Int64 = 0
        for object in objects {
            offsets.append(next)
            next += object.storedSize
        }
        return offsets
    }
}
