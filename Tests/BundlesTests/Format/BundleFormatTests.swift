import ChunkStore
import Foundation
import Support
import Testing

@testable import Bundles

@Suite("The format of bundles")
struct BundleFormatTests {
    static let key = "edgenode-ed25519:" + String(repeating: "A", count: 43)

    static func reference(_ name: String, of bytes: [UInt8]) throws -> Reference {
        Reference(
            name: try ReferenceName(name), digest: Digest(of: bytes), size: Int64(bytes.count),
            learned: Date(timeIntervalSince1970: 1_700_000_000.5),
            checked: Date(timeIntervalSince1970: 1_700_000_001),
            origin: .upstream("https://proxy.example/\"x\""),
            validator: "\"etag\"", contentType: "text/plain; charset=UTF-8", verified: .pinnedAtFirstSight,
            access: .public, h1: "h1:abc=")
    }

    static func manifest() throws -> BundleManifest {
        let (one, two) = (Array("one".utf8), Array("two!".utf8))
        return try BundleManifest([
            BundleObject(
                digest: Digest(of: one), size: 3,
                references: [
                    try reference("go/a.b/c@v1.0.0.mod", of: one), try reference("go/a.b/ü@x", of: one),
                ]),
            BundleObject(
                digest: Digest(of: two), size: 4, isAbsent: true,
                references: [try reference("oci/h.example/n@\(Digest(of: two))", of: two)]),
            BundleObject(
                digest: Digest(.sha512, of: one), size: 3,
                references: [
                    try reference("oci/h.example/n@\(Digest(.sha512, of: one))", of: one)
                        .renamed(to: Digest(.sha512, of: one))
                ]),
        ])
    }

    @Test func manifestRoundTripsDeterministically() throws {
        let manifest = try Self.manifest()
        let bytes = try manifest.encoded()
        #expect(try BundleManifest(parsing: bytes) == manifest)
        #expect(try BundleManifest(parsing: bytes).encoded() == bytes)
        #expect(manifest.contentSize == 6)
        #expect(manifest.offsets == [0, 3, 3])
        #expect(String(decoding: bytes, as: UTF8.self).hasPrefix("{\"object\":\"sha256:"))
    }

    @Test func headerRoundTripsWithSignaturePrefix() throws {
        let manifest = try Self.manifest().encoded()
        var signed: [UInt8] = []
        let head = try BundleHead(key: Self.key, manifest: manifest) {
            signed = $0
            return [UInt8](repeating: 7, count: 64)
        }
        #expect(signed == head.signedBytes)
        #expect(
            String(decoding: signed, as: UTF8.self).hasPrefix(
                "edgenode bundle signature 1\nedgenode bundle 1\nkey "))
        #expect(try BundleHead(parsing: head.bytes) == head)
        #expect(try BundleHead(parsing: head.bytes + manifest) == head)
        #expect(head.byteCount == head.bytes.count)
        #expect(head.manifestDigest == Digest(of: manifest))
    }

    @Test func detectsEveryChangedHeaderByte() throws {
        let head = try BundleHead(key: Self.key, manifest: [1, 2, 3]) { _ in [UInt8](repeating: 7, count: 64)
        }
        for index in head.bytes.indices {
            for bit in 0..<8 {
                var bytes = head.bytes
                bytes[index] ^= 1 << bit
                if let other = try? BundleHead(parsing: bytes) {
                    #expect(other != head)
                    // Every byte counts: what parses is written as it was read.
                    #expect(other.bytes == bytes)
                }
            }
        }
    }

    static let heads: [(String, String)] = [
        ("", "not a bundle"), ("edgenode bundle 3\n", "format"), ("edgenode bundle 1 \n", "format"),
        ("edgenode bundle 1\n", "truncated"), ("edgenode bundle 1\nkey \n", "truncated"),
        ("edgenode bundle 1\nkey a b\nmanifest\nsignature\n", "key"),
        ("edgenode bundle 1\nkey k\nmanifest 01 sha256:\(String(repeating: "0", count: 64))\n", "truncated"),
        (
            "edgenode bundle 1\nkey k\nmanifest 01 sha256:\(String(repeating: "0", count: 64))\nsignature 0\n",
            "size"
        ),
        (
            "edgenode bundle 1\nkey k\nmanifest -1 sha256:\(String(repeating: "0", count: 64))\nsignature 0\n",
            "size"
        ),
        (
            "edgenode bundle 1\nkey k\nmanifest 99999999999 sha256:\(String(repeating: "0", count: 64))\nsignature 0\n",
            "too large"
        ),
        (
            "edgenode bundle 1\nkey k\nmanifest 1 sha256:\(String(repeating: "0", count: 64))\nsignature 0\n",
            "signature"
        ),
        ("edgenode bundle 1\nkey \(String(repeating: "k", count: 2000))\n", "truncated"),
    ]

    @Test(arguments: heads)
    func explainsAnInvalidHeader(text: String, word: String) throws {
        let error = #expect(throws: BundleError.self) { try BundleHead(parsing: Array(text.utf8)) }
        #expect("\(try #require(error))".contains(word), "\(error.map { "\($0)" } ?? "")")
    }

    private static let digest = "sha256:" + String(repeating: "0", count: 64)
    private static let object = #"{"object":"\#(digest)","size":1}"#
    private static let name =
        #"{"access":"public","checked":1,"learned":1,"origin":"","reference":"a","verification":"none"}"#

    static let manifests: [String] = [
        object + "\n", name + "\n", object + "\n" + name,
        object + "\n" + name + "\n" + object + "\n" + name + "\n",
        object + "\n" + name + "\n" + name + "\n", object + "\n" + name + "\n\n", "[]\n", "{}\n", "\n",
        #"{"object":"\#(digest)","size":-1}"# + "\n" + name + "\n",
        #"{"object":"\#(digest)","size":1099511627777}"# + "\n" + name + "\n",
        #"{"object":"\#(digest)","size":1,"absent":false}"# + "\n" + name + "\n",
        #"{"object":"\#(digest)","size":1,"extra":1}"# + "\n" + name + "\n",
        #"{"object":"md5:00","size":1}"# + "\n" + name + "\n",
        object + "\n" + name.replacingOccurrences(of: "none", with: "sure") + "\n",
        object + "\n" + name.replacingOccurrences(of: "public", with: "secret") + "\n",
        object + "\n" + name.replacingOccurrences(of: #""checked":1"#, with: #""checked":-1"#) + "\n",
        object + "\n" + name.replacingOccurrences(of: #""learned":1"#, with: #""learned":999999999999999"#)
            + "\n",
        object + "\n" + name.replacingOccurrences(of: #":"a""#, with: #":"a\u0000""#) + "\n",
        object + "\n" + name.replacingOccurrences(of: #":"a""#, with: #":"""#) + "\n",
        object + "\n"
            + name.replacingOccurrences(of: #":"a""#, with: ":\"\(String(repeating: "a", count: 1025))\"")
            + "\n",
        object + "\n"
            + name.replacingOccurrences(
                of: #""origin":"""#, with: "\"origin\":\"\(String(repeating: "a", count: 9000))\"")
            + "\n",
    ]

    @Test(arguments: manifests)
    func rejectsAMalformedManifest(text: String) {
        #expect(throws: BundleError.self) { try BundleManifest(parsing: Array(text.utf8)) }
    }

    @Test func emptyBundleIsValid() throws {
        #expect(try BundleManifest(parsing: []).objects.isEmpty)
    }
}

@Suite("Inventories")
struct InventoryTests {
    private let cached = (0..<5).map { Digest(of: [UInt8($0)]) }

    private func read(_ bytes: [UInt8], by size: Int, wanted: Set<Digest>) throws -> Set<Digest> {
        var reader = InventoryReader(wanted: wanted)
        var rest = bytes[...]
        while !rest.isEmpty {
            try reader.receive(rest.prefix(size))
            rest = rest.dropFirst(size)
        }
        try reader.finish()
        return reader.listed
    }

    @Test(arguments: [1, 7, 4096])
    func findsDigestsAcrossBufferBoundaries(size: Int) throws {
        let bytes = Inventory.head + Inventory.lines(cached) + Inventory.end(5)
        let wanted: Set = [cached[1], cached[4], Digest(of: [9])]
        #expect(try read(bytes, by: size, wanted: wanted) == [cached[1], cached[4]])
    }

    @Test(arguments: [1, 4096])
    func readsWindowsTextEncodings(size: Int) throws {
        let text = String(
            decoding: Inventory.head + Inventory.lines(cached) + Inventory.end(5), as: UTF8.self)
        let saved = "\u{feff}" + text.replacing("\n", with: "\r\n")
        let utf16 = saved.utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
        for bytes in [Array(saved.utf8), utf16, Array(text.utf8.dropLast())] {
            #expect(try read(bytes, by: size, wanted: [cached[4], Digest(of: [9])]) == [cached[4]])
        }
    }

    @Test func rejectsTruncatedOrInvalidInventory() throws {
        let whole = Inventory.head + Inventory.lines(cached) + Inventory.end(5)
        // Without the last line end nothing is lacking.
        for count in 0..<(whole.count - 1) {
            #expect(throws: InventoryError.self) { try read(Array(whole[..<count]), by: 100, wanted: []) }
        }
        for bad in [
            Inventory.head + Inventory.lines(cached) + Inventory.end(4), whole + whole, Array("hello\n".utf8),
            Inventory.head + Array("sha256:00\n".utf8) + Inventory.end(1),
            Inventory.head + [UInt8](repeating: 0x61, count: 10_000),
        ] {
            #expect(throws: InventoryError.self) { try read(bad, by: 100, wanted: []) }
        }
    }
}

extension Reference {
    fileprivate func renamed(to digest: Digest) -> Reference {
        var other = self
        other.digest = digest
        return other
    }
}
