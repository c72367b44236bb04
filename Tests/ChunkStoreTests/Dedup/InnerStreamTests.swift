import Deflate
import Foundation
import Support
import Testing

@testable import ChunkStore
@testable import StoreTestSupport

@Suite("Layers of programs with compressed debug data")
struct InnerStreamTests {
    private static func layer(_ program: [UInt8], build: Int = 0) -> [UInt8] {
        let readme = TestLayer.File(name: "etc/readme", bytes: SampleBytes.make(seed: 4, count: 5000))
        let file = TestLayer.File(name: "usr/bin/app", bytes: program, time: 1_700_000_000 + build)
        return TestLayer.gzip(TestLayer.tar([readme, file, readme]))
    }

    @Test(arguments: [StreamEncoder.go(level: 1), .klauspost(level: 1, .new), .zlib(level: 6)])
    func deduplicatesCompressedDebugDataLosslessly(encoder: StreamEncoder) async throws {
        let layers = TestProgram.builds(3, encoder).enumerated().map { Self.layer($1, build: $0) }
        let (directory, time) = (TestDirectory(), TestClock())
        @Sendable func change(_ configuration: inout ChunkStore.Configuration) {
            (configuration.deduplicateAfter, configuration.smallObjectLimit) = (.seconds(1000), 1024)
        }
        var store = try await directory.open(files: NoSyncFileSystem(), clock: time.clock, change)
        var digests: [Digest] = []
        for layer in layers { digests.append(try await store.publish(layer)) }
        await store.keepUp()
        let settled = try #require(try await store.portableRecipe(of: digests[0]))
        // The short one stays as it is.
        #expect(settled.opened.count == 3)
        time.advance(.seconds(2000))
        for _ in 0..<2 { await store.keepUp() }
        for digest in digests { #expect(try await store.location(digest) == .recipe) }
        let whole = layers.reduce(0) { $0 + $1.count }
        #expect(store.usedBytes * 2 < Int64(whole), "\(store.usedBytes) of \(whole)")
        #expect(try await version(of: store) == 9)
        try await store.copyNames()
        await store.close()

        // Even without its index.
        try directory.remove("index.sqlite")
        store = try await directory.open(files: NoSyncFileSystem(), clock: time.clock, change)
        #expect(try await version(of: store) == 9)
        for (digest, layer) in zip(digests, layers) { #expect(try await store.bytes(digest) == layer) }
        #expect(try await StoreAudit(store: store, directory: directory.path).findings() == [])
        #expect(try await store.rehydrate(digests[2]))
        #expect(try await store.bytes(digests[2]) == layers[2])
        await store.close()
    }

    private func version(of store: ChunkStore) async throws -> Int64? {
        try await store.index.readers.read { try $0.first("PRAGMA user_version") { $0.integer(0) } }
    }

    @Test func readsEveryRangeOfALongSection() async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem())
        let layer = Self.layer(TestProgram.builds(1, sections: [1_300_000])[0])
        let digest = try await store.publish(layer)
        _ = try await store.deduplicate(digest)
        try await store.expectRanges(of: digest, in: layer, upTo: 100_000)
        await store.close()
    }

    @Test(arguments: [
        "noise", "ends early", "another encoder", "another encoder later on", "no program",
        "headers only",
        "a stream in a stream",
    ])
    func invalidDebugDataDoesNotPreventDeduplication(kind: String) async throws {
        let section = SampleBytes.make(seed: 5, count: 80_000)
        var program = TestProgram.make([section], .go(level: 1), code: SampleBytes.make(seed: 6, count: 9000))
        var opened = 0
        switch kind {
        case "noise":
            program = TestProgram.make([], .go(level: 1)) + TestProgram.header(of: 1 << 20)
            program += [0x78, 1] + randomBytes(50_000, seed: 1)
        case "ends early": program.removeLast(5000)
        case "another encoder": program = TestProgram.make([section], .zlib(level: 9))
        case "another encoder later on":
            // Every level makes the same of noise, and the header names another one.
            program = TestProgram.make([randomBytes(2_200_000, seed: 7) + section], .go(level: 9))
            program[TestProgram.make([], .go(level: 9)).count + 25] = 0x9c
        case "no program": program[0] = 0
        case "headers only":
            program = TestProgram.make([], .go(level: 1))
            for _ in 0..<2000 { program += TestProgram.header(of: 1 << 20) + [0x78, 1] }
        default:
            program = TestProgram.make([program + program], .go(level: 1))
            opened = 1
        }
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem()) { $0.smallObjectLimit = 1024 }
        let layer = Self.layer(program)
        let digest = try await store.publish(layer)
        #expect(try await store.portableRecipe(of: digest)?.opened.count == opened)
        guard case .deduplicated = try await store.deduplicate(digest) else {
            Issue.record("not folded")
            return
        }
        #expect(try await store.bytes(digest) == layer)
        #expect(try await version(of: store) == (opened == 0 ? 6 : 9))
        await store.close()
    }

    @Test func limitsExpansionOfInnerStreams() async throws {
        let section = [UInt8](repeating: 7, count: 2_000_000)
        let layer = Self.layer(TestProgram.make(Array(repeating: section, count: 9), .go(level: 1)))
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem()) { $0.smallObjectLimit = 1024 }
        let digest = try await store.publish(layer)
        let recipe = try #require(try await store.portableRecipe(of: digest))
        #expect((1..<9).contains(recipe.opened.count))
        #expect(recipe.openSize <= Int64(layer.count + 64 << 10) * 128)
        _ = try await store.deduplicate(digest)
        #expect(try await store.bytes(digest) == layer)
        await store.close()
    }

    private static let changed = TestProgram.builds(1, sections: [20_000, 70_000, 17_000])[0]

    @Test(arguments: 0..<12)
    func mutatedProgramsRoundTrip(seed: UInt64) async throws {
        var random = SplitMix(seed: seed)
        var program = Self.changed
        for _ in 0..<Int.random(in: 1...6, using: &random) {
            let location = Int.random(in: program.indices, using: &random)
            let end = min(location + Int.random(in: 0...40, using: &random), program.count)
            switch Int.random(in: 0..<4, using: &random) {
            case 0: program[location] ^= 1 << UInt8.random(in: 0..<8, using: &random)
            case 1: program.removeSubrange(location..<end)
            case 2: program.insert(contentsOf: program[location..<end], at: location)
            default:
                let header = TestProgram.header(of: Int.random(in: 0...1 << 40, using: &random))
                program.insert(contentsOf: header + [0x78, 1], at: location)
            }
        }
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem()) { $0.smallObjectLimit = 1024 }
        let layer = Self.layer(program)
        let digest = try await store.publish(layer)
        _ = try await store.deduplicate(digest)
        #expect(try await store.location(digest) == .recipe)
        #expect(try await store.bytes(digest) == layer)
        await store.close()
    }

    @Test func recipeRoundTripsAndValidatesInnerStreams() async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem()) { $0.smallObjectLimit = 1024 }
        let digest = try await store.publish(Self.layer(TestProgram.builds(1)[0]))
        let recipe = try #require(try await store.portableRecipe(of: digest))
        let encoded = recipe.encoded()
        #expect(encoded[4] == 3)
        #expect(try Recipe(decoding: encoded) == recipe)
        let object = try #require(try await store.object(digest))
        let blob = try #require(store.sources(of: object)?.blob)
        let (uncompressed, open) = (try blob.unpacked(), try blob.unpacked(opening: recipe.opened))
        for stream in recipe.opened {
            let (packed, inner) = (try uncompressed.read(stream.packed), try open.read(stream.expanded))
            #expect(TestProgram.zlib(Array(inner), .go(level: 1)) == Array(packed))
        }
        await store.close()

        let compression = try #require(recipe.compression)
        for change in 0..<5 {
            var changed = compression
            let location = compression.inner[1].location
            let other: (Range<Int64>, Range<Int64>) =
                switch change {
                case 0: (location.packed.lowerBound + 1..<location.packed.upperBound + 1, location.expanded)
                case 1: (location.packed, location.expanded.lowerBound..<location.expanded.upperBound + 1)
                case 2: (location.packed.lowerBound..<location.packed.lowerBound + 6, location.expanded)
                case 3: (compression.inner[0].location.packed, compression.inner[0].location.expanded)
                default:
                    (compression.uncompressedLength..<compression.uncompressedLength + 99, location.expanded)
                }
            changed.inner[1] = InnerStream(
                ExpandedRange(packed: other.0, expanded: other.1), compression.inner[1].compression)
            #expect(throws: RecipeError.self, "\(change)") {
                try Recipe(
                    blob: recipe.blob, size: recipe.size, chunks: recipe.chunks, entries: [],
                    segments: recipe.segments, compression: changed)
            }
        }
    }

    @Test func choosesRelatedBuildAmongProgramsWithSameName() async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem()) { $0.smallObjectLimit = 1024 }
        let builds = TestProgram.builds(2).map { Self.layer($0) }
        let other = Self.layer(TestProgram.builds(1, sections: [90_000, 200_000, 300, 60_000])[0])
        var digests: [Digest] = []
        for layer in [builds[0], other, builds[1]] {
            digests.append(try await store.publish(layer))
            _ = try await store.indexChunks(digests[digests.count - 1])
        }
        let recipe = try #require(try await store.portableRecipe(of: digests[2]))
        #expect(try await store.evict(digests[2]))
        #expect(try await store.closestLayer(to: recipe) == digests[0])
        await store.close()
    }

    /// Real ones, with the debug data that Go's linker gives every program.
    @Test(
        .enabled(if: GoRelease.areInstalled, "needs the Go releases that make test downloads"),
        arguments: GoRelease.found)
    func reproducesDebugDataOfGoPrograms(release: GoRelease) async throws {
        let directory = TestDirectory()
        let store = try await directory.open(files: NoSyncFileSystem()) { $0.smallObjectLimit = 1024 }
        let layer = Self.layer(try await release.build(in: directory.path))
        let digest = try await store.publish(layer)
        let recipe = try #require(try await store.portableRecipe(of: digest))
        #expect(recipe.opened.count >= 4, "\(recipe.opened)")
        _ = try await store.deduplicate(digest)
        #expect(try await store.location(digest) == .recipe)
        #expect(try await store.bytes(digest) == layer)
        await store.close()
    }
}

/// A Go release that scripts/setup-tests.sh installs.
struct GoRelease: Sendable, CustomTestStringConvertible {
    private static let root = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent().path

    static let found = ["/usr/lib/go", root + "/.cache/go/1.26.6", root + "/.cache/go/1.27.3"]
        .map { GoRelease(root: $0) }
    static let areInstalled = found.allSatisfy {
        FileManager.default.isExecutableFile(atPath: $0.root + "/bin/go")
    }

    let root: String
    var testDescription: String { root.split(separator: "/").last.map(String.init) ?? root }

    /// The smallest program.
    func build(in directory: String) async throws -> [UInt8] {
        let (source, program) = (directory + "/main.go", directory + "/program")
        try "package main\n\nfunc main() { println(\"hello\") }\n"
            .write(toFile: source, atomically: true, encoding: .utf8)
        let process = Process()
        process.executableURL = URL(fileURLWithPath: root + "/bin/go")
        // With -trimpath, as in all other Go builds of the tests, the compiled runtime is already cached.
        process.arguments = ["build", "-trimpath", "-o", program, source]
        process.environment = [
            "HOME": directory, "GOCACHE": Self.root + "/.cache/go-build", "GOPATH": directory + "/go",
            "GOENV": "off", "GOFLAGS": "", "GOTOOLCHAIN": "local", "GOTELEMETRY": "off", "GOPROXY": "off",
            "GO111MODULE": "off", "CGO_ENABLED": "0", "PATH": "/usr/bin:/bin",
        ]
        // Other tests go on meanwhile.
        let status = try await withCheckedThrowingContinuation { continuation in
            process.terminationHandler = { continuation.resume(returning: $0.terminationStatus) }
            do { try process.run() } catch { continuation.resume(throwing: error) }
        }
        try #require(status == 0)
        return [UInt8](try Data(contentsOf: URL(fileURLWithPath: program)))
    }
}
