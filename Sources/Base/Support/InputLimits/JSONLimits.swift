import struct FoundationEssentials.Data
import class FoundationEssentials.JSONDecoder

/// Bounds the JSON of a request before it is decoded (docs/reference/http.md). A limit in bytes is not enough, because
/// each short value can cost a lookup, a download or a comparison with every site.
package struct JSONLimits: Sendable {
    package static let depth = 16
    /// The entries of one list or object.
    package static let entries = 256
    package static let stringBytes = 8192
    /// The entries of all lists and objects together.
    package static let totalEntries = 32_768

    private let lists: [String: Int]
    private let strings: [String: Int]

    /// The parameters raise the limits of some fields, by name. They must not lower one, because a field whose name is
    /// written with an escape has the standard limit.
    package init(lists: [String: Int] = [:], strings: [String: Int] = [:]) {
        (self.lists, self.strings) = (lists, strings)
    }

    /// - Throws: `LimitExceeded` or `DecodingError`.
    package func decode<Value: Decodable>(
        _: Value.Type, from bytes: [UInt8], keys: JSONDecoder.KeyDecodingStrategy = .useDefaultKeys
    ) throws -> Value {
        try check(bytes)
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = keys
        return try decoder.decode(Value.self, from: Data(bytes))
    }

    /// Reads the document once, without recursion. Syntax errors are left to the decoder.
    package func check(_ bytes: [UInt8]) throws(LimitExceeded) {
        // The decoder would detect UTF-16 or UTF-32, and see another structure than this scan.
        guard !bytes.contains(0) else { throw LimitExceeded(description: "the JSON must be UTF-8 text") }
        var open: [(field: String?, entries: Int, limit: Int)] = []
        var (at, total) = (0, 0)
        var (lastString, key) = (0..<0, 0..<0)
        while at < bytes.count {
            defer { at += 1 }
            switch bytes[at] {
            case UInt8(ascii: "\""):
                let start = at + 1
                let length = Self.skipString(bytes, &at)
                lastString = start..<min(at, bytes.count)
                if length > Self.stringBytes { try check(length: length, of: Self.field(bytes[key])) }
                continue
            case UInt8(ascii: ":"):
                key = lastString
                continue
            case UInt8(ascii: "["), UInt8(ascii: "{"):
                guard open.count < Self.depth else {
                    throw LimitExceeded(description: "the JSON is nested more than \(Self.depth) levels deep")
                }
                let field = Self.field(bytes[key])
                open.append((field, 0, field.flatMap { lists[$0] } ?? Self.entries))
            case UInt8(ascii: "]"), UInt8(ascii: "}"):
                _ = open.popLast()
                continue
            case UInt8(ascii: ","): break
            default: continue
            }
            // An entry begins after an opening bracket or a comma.
            (key, total) = (0..<0, total + 1)
            guard total <= Self.totalEntries else {
                throw LimitExceeded(description: "the JSON has more than \(Self.totalEntries) values")
            }
            guard let last = open.last else { continue }
            guard last.entries < last.limit else {
                throw LimitExceeded(
                    description: "\(last.field ?? "a list or object") has more than \(last.limit) entries")
            }
            open[open.count - 1].entries += 1
        }
    }

    private func check(length: Int, of field: String?) throws(LimitExceeded) {
        let limit = field.flatMap { strings[$0] } ?? Self.stringBytes
        guard length > limit else { return }
        throw LimitExceeded(description: "\(field ?? "a string") is longer than \(limit) bytes")
    }

    /// Moves from the opening quote to the closing one, and returns the length without backslashes.
    private static func skipString(_ bytes: [UInt8], _ at: inout Int) -> Int {
        var length = 0
        at += 1
        while at < bytes.count, bytes[at] != UInt8(ascii: "\"") {
            at += bytes[at] == UInt8(ascii: "\\") ? 2 : 1
            length += 1
        }
        return length
    }

    /// Returns a key if it is safe to repeat in a message.
    private static func field(_ key: ArraySlice<UInt8>) -> String? {
        let isName =
            (1...32).contains(key.count)
            && key.allSatisfy { (0x61...0x7a).contains($0 | 0x20) || $0 == UInt8(ascii: "_") }
        return isName ? String(decoding: key, as: UTF8.self) : nil
    }
}
