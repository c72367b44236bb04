import GoModule
import OCI
import Support

/// A set of registry names and module globs, stored as salted hashes (Sources/Gossip/wire-formats.md).
///
/// A node can test whether a name that a client requests is in the set, but cannot list the names.
package struct HashedNames: Hashable, Sendable {
    /// The part of a path element that is hashed.
    private enum Element: Hashable, Sendable {
        case whole
        /// The bytes before the first wildcard and after the last one.
        case ends(prefix: Int, suffix: Int)
    }

    private static let registryLimit = 65_536
    private static let moduleLimit = 4096
    private static let elementLimit = 32
    private static let textLimit = 1024

    package let salt: UInt32
    private var registries: Set<UInt32> = []
    /// The hashes of the globs of each shape.
    private var modules: [[Element]: Set<UInt32>] = [:]

    package init(salt: UInt32) { self.salt = salt }

    package var isEmpty: Bool { registries.isEmpty && modules.isEmpty }
    var hasRegistries: Bool { !registries.isEmpty }
    package var hasModules: Bool { !modules.isEmpty }

    package mutating func insert(_ registry: RegistryHost) { registries.insert(hash(registry.text.utf8)) }

    /// Adds a glob. Text between two wildcards of one element is not hashed, so such a glob matches more than
    /// its cleartext form.
    /// - Returns: false for a pattern that cannot be hashed: a regular expression, or a glob whose host has
    ///   neither a fixed prefix nor a fixed suffix.
    @discardableResult
    package mutating func insert(_ pattern: ModulePattern) -> Bool {
        guard case .glob(let glob) = pattern.pattern.form else { return false }
        var (shape, text) = ([Element](), [UInt8]())
        for tokens in glob.elements {
            let prefix = tokens.prefix { $0.byte != nil }.compactMap(\.byte)
            text += [UInt8(ascii: "/")] + prefix
            if prefix.count == tokens.count {
                shape.append(.whole)
                continue
            }
            let suffix = tokens.reversed().prefix { $0.byte != nil }.compactMap(\.byte)
            shape.append(.ends(prefix: prefix.count, suffix: suffix.count))
            text += [UInt8(ascii: "*")] + suffix.reversed()
        }
        guard Self.isUsable(shape), text.count <= Self.textLimit else { return false }
        modules[shape, default: []].insert(hash(text))
        return true
    }

    /// A shape that matches every host would let one node block all modules on the others.
    private static func isUsable(_ shape: [Element]) -> Bool {
        (1...elementLimit).contains(shape.count) && shape.first != .ends(prefix: 0, suffix: 0)
    }

    package func contains(registry name: some StringProtocol) -> Bool {
        hasRegistries && registries.contains(hash(name.utf8))
    }

    package func contains(_ module: ModulePath) -> Bool {
        let elements = Array(module.text.utf8).split(separator: UInt8(ascii: "/"))
        return modules.contains { shape, hashes in
            guard shape.count <= elements.count else { return false }
            var text: [UInt8] = []
            for (part, element) in zip(shape, elements) {
                text.append(UInt8(ascii: "/"))
                guard case .ends(let prefix, let suffix) = part else {
                    text += element
                    continue
                }
                guard prefix + suffix <= element.count else { return false }
                text += element.prefix(prefix)
                text.append(UInt8(ascii: "*"))
                text += element.suffix(suffix)
            }
            return hashes.contains(hash(text))
        }
    }

    /// Returns a copy without the given names.
    package func removing(registries hosts: [RegistryHost], modules patterns: [ModulePattern]) -> HashedNames
    {
        var known = HashedNames(salt: salt)
        for host in hosts { known.insert(host) }
        for pattern in patterns { known.insert(pattern) }
        var rest = self
        rest.registries.subtract(known.registries)
        for (shape, hashes) in known.modules {
            let left = rest.modules[shape, default: []].subtracting(hashes)
            rest.modules[shape] = left.isEmpty ? nil : left
        }
        return rest
    }

    /// Merges the sets into one per salt, ordered by salt, and omits empty ones.
    package static func merged(_ sets: [HashedNames]) -> [HashedNames] {
        var bySalt: [UInt32: HashedNames] = [:]
        for names in sets where !names.isEmpty {
            var all = bySalt[names.salt] ?? HashedNames(salt: names.salt)
            all.registries.formUnion(names.registries)
            all.modules.merge(names.modules) { $0.union($1) }
            bySalt[names.salt] = all
        }
        return bySalt.values.sorted { $0.salt < $1.salt }
    }

    private func hash(_ text: some Sequence<UInt8>) -> UInt32 {
        var writer = WireWriter()
        writer.write(salt)
        writer.write(text)
        return Digest(of: writer.bytes).bytes.prefix(4).reversed().reduce(0) { $0 << 8 | UInt32($1) }
    }

    // MARK: encoding

    package var encoded: [UInt8] {
        var writer = WireWriter()
        writer.write(salt)
        writer.writeNumber(registries.count)
        for hash in registries.sorted() { writer.write(hash) }
        let globs = modules.flatMap { shape, hashes in hashes.map { Self.encoded(shape, $0) } }
        writer.writeNumber(globs.count)
        for glob in globs.sorted(by: { $0.lexicographicallyPrecedes($1) }) { writer.write(glob) }
        return writer.bytes
    }

    private static func encoded(_ shape: [Element], _ hash: UInt32) -> [UInt8] {
        var writer = WireWriter()
        writer.writeNumber(shape.count)
        for element in shape {
            switch element {
            case .whole: writer.writeNumber(0 as Int)
            case .ends(let prefix, let suffix):
                writer.writeNumber(prefix + 1)
                writer.writeNumber(suffix)
            }
        }
        writer.write(hash)
        return writer.bytes
    }

    /// Bytes after the known fields are skipped.
    package init(parsing bytes: [UInt8]) throws(WireError) {
        var reader = WireReader(bytes)
        salt = try reader.read()
        for _ in 0..<(try reader.readCount(limit: Self.registryLimit)) {
            registries.insert(try reader.read(UInt32.self))
        }
        for _ in 0..<(try reader.readCount(limit: Self.moduleLimit)) {
            var shape: [Element] = []
            for _ in 0..<(try reader.readCount(limit: Self.elementLimit)) {
                let first = try reader.readCount(limit: Self.textLimit)
                if first == 0 {
                    shape.append(.whole)
                } else {
                    shape.append(
                        .ends(prefix: first - 1, suffix: try reader.readCount(limit: Self.textLimit)))
                }
            }
            let hash = try reader.read(UInt32.self)
            if Self.isUsable(shape) { modules[shape, default: []].insert(hash) }
        }
    }
}

/// The JSON form is a string with the encoded bytes in hexadecimal.
extension HashedNames: Codable {
    package init(from decoder: any Decoder) throws {
        guard let bytes = Hex.decode(try String(from: decoder)) else {
            throw WireError.malformed(
                "another node's list of served registries and modules has hashes that are not hexadecimal")
        }
        try self.init(parsing: bytes)
    }

    package func encode(to encoder: any Encoder) throws { try Hex.encode(encoded).encode(to: encoder) }
}
