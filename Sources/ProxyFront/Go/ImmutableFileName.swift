import GoModule
import Support

/// The reference name of an immutable file, derived from a request path without parsing the module and
/// version.
///
/// Names are validated before they enter the store, so an invalid path simply finds nothing.
struct ImmutableFileName {
    let name: ReferenceName
    let kind: GoResource.Kind

    /// Returns nil for many valid requests too: paths with escaped letters, and an `.info` that may be a
    /// query.
    init?(_ target: String) {
        var target = target
        guard let file = target.withUTF8({ Self($0) }) else { return nil }
        self = file
    }

    init?(_ bytes: UnsafeBufferPointer<UInt8>) {
        guard let at = bytes.firstIndex(of: UInt8(ascii: "@")), at > 2, at + 3 < bytes.count,
            bytes[0] == UInt8(ascii: "/"), bytes[at - 1] == UInt8(ascii: "/"),
            bytes[at + 1] == UInt8(ascii: "v"),
            bytes[at + 2] == UInt8(ascii: "/")
        else { return nil }
        let (module, file) = (bytes[1..<at - 1], bytes[(at + 3)...])
        if file.suffix(4).elementsEqual(".mod".utf8) {
            kind = .mod
        } else if file.suffix(5).elementsEqual(".info".utf8), Self.isVersion(file.dropLast(5), of: module) {
            kind = .info
        } else {
            return nil
        }
        let count = module.count + file.count + 4
        guard count <= ReferenceName.maximumByteCount, bytes.allSatisfy(Self.isPlain) else { return nil }
        let text = String(unsafeUninitializedCapacity: count) { text in
            (text[0], text[1]) = (UInt8(ascii: "g"), UInt8(ascii: "o"))
            _ = text[2...].update(fromContentsOf: UnsafeBufferPointer(rebasing: bytes[..<(at - 1)]))
            text[at + 1] = UInt8(ascii: "@")
            _ = text[(at + 2)...].update(fromContentsOf: UnsafeBufferPointer(rebasing: file))
            return count
        }
        guard let name = try? ReferenceName(text) else { return nil }
        self.name = name
    }

    /// Returns whether a byte is written the same way in a path and in a reference name.
    private static func isPlain(_ byte: UInt8) -> Bool {
        if ASCII.isLower(byte) || ASCII.isDigit(byte) { return true }
        switch byte {
        case UInt8(ascii: "/"), UInt8(ascii: "."), UInt8(ascii: "-"), UInt8(ascii: "_"), UInt8(ascii: "~"),
            UInt8(ascii: "+"), UInt8(ascii: "@"):
            return true
        default: return false
        }
    }

    /// Returns whether this is certainly a version of the module rather than a query (`VersionQuery.asked`).
    private static func isVersion(
        _ version: Slice<UnsafeBufferPointer<UInt8>>, of module: Slice<UnsafeBufferPointer<UInt8>>
    ) -> Bool {
        let element = module[((module.lastIndex(of: UInt8(ascii: "/")) ?? module.startIndex - 1) + 1)...]
        let hasSuffix = element.first == UInt8(ascii: "v") && element.dropFirst().allSatisfy(ASCII.isDigit)
        guard version.starts(with: "v0.".utf8) || version.starts(with: "v1.".utf8), !hasSuffix,
            !module.starts(with: "gopkg.in/".utf8)
        else { return false }
        var rest = version.dropFirst(3)
        guard takeNumber(&rest), rest.popFirst() == UInt8(ascii: "."), takeNumber(&rest) else { return false }
        guard let sign = rest.popFirst() else { return true }
        // A single identifier without a leading zero is valid whether or not it is numeric.
        guard sign == UInt8(ascii: "-"), let first = rest.first, first != UInt8(ascii: "0") else {
            return false
        }
        return rest.allSatisfy { ASCII.isAlphanumeric($0) || $0 == UInt8(ascii: "-") }
    }

    private static func takeNumber(_ rest: inout Slice<UnsafeBufferPointer<UInt8>>) -> Bool {
        let digits = rest.prefix(while: ASCII.isDigit)
        rest = rest.dropFirst(digits.count)
        return digits.first.map { $0 != UInt8(ascii: "0") || digits.count == 1 } ?? false
    }
}
