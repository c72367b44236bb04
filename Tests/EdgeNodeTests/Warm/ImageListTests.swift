import OCI
import Prefetch
import Support
import Testing

@testable import FleetFeature
@testable import HostingFeature
@testable import NodeRuntime

@Suite("The images to warm")
struct ImageListTests {
    private func digest(_ seed: UInt8) -> Digest { Digest(of: [seed]) }

    private func index(_ platforms: [Platform?]) throws -> Manifest {
        let entries = platforms.enumerated().map { index, platform in
            let location = platform.map {
                ", \"platform\": {\"os\": \"\($0.os)\", \"architecture\": \"\($0.architecture)\""
                    + ($0.variant.map { ", \"variant\": \"\($0)\"" } ?? "") + "}"
            }
            return "{\"mediaType\": \"\(MediaType.manifest)\", \"digest\": \"\(digest(UInt8(index)))\","
                + " \"size\": 10\(location ?? "")}"
        }
        return try Manifest(parsing: Array("{\"manifests\": [\(entries.joined(separator: ","))]}".utf8))
    }

    private func platforms(_ texts: String...) -> [Platform?] { texts.map { Platform(parsing: $0) } }

    private func manifests(of list: ImageList) -> [Digest] {
        list.items.compactMap { if case .manifest(let image) = $0 { image.digest } else { nil } }
    }

    @Test func requestsImagesUnderTheirRegistryPath() throws {
        var list = ImageList()
        list.add(try ImageReference(parsing: "nginx:1.27"))
        list.add(try ImageReference(parsing: "nginx:1.27"))
        list.add(try ImageReference(parsing: "localhost:5000/a@\(digest(1))"))
        let corp = try Repository(try RegistryHost("corp"), try RepositoryName("team/app"))
        list.add(ImageReference(corp, tag: nil, digest: nil))
        #expect(
            list.items.map(\.target) == [
                "/v2/docker.io/library/nginx/manifests/1.27", "/v2/localhost:5000/a/manifests/\(digest(1))",
                "/v2/team/app/manifests/latest?ns=corp",
            ])
    }

    @Test(arguments: [
        (["linux/amd64"], [0]), (["linux/arm"], [2, 3]), (["linux/arm/v7"], [3]),
        (["linux/amd64", "windows/amd64"], [0, 4]), ([], [0, 1, 2, 3, 4, 5]),
    ])
    func includesManifestsOfRequestedPlatforms(asked: [String], found: [Int]) throws {
        let index = try index(
            platforms(
                "linux/amd64", "linux/arm64/v8", "linux/arm/v6", "linux/arm/v7", "windows/amd64",
                "unknown/unknown"))
        let wanted = asked.compactMap { Platform(parsing: $0) }
        var list = ImageList(wanted)
        let image = try ImageReference(parsing: "nginx")
        let problem = list.add(root: index, in: image.repository)
        #expect(problem == nil)
        #expect(manifests(of: list) == found.map { digest(UInt8($0)) })
    }

    @Test func includesAttestationsOfRequestedImagesOnly() throws {
        func entry(_ seed: UInt8, _ platform: String, _ subject: Digest? = nil) -> String {
            let note = subject.map { ", \"annotations\": {\"vnd.docker.reference.digest\": \"\($0)\"}" } ?? ""
            return "{\"mediaType\": \"\(MediaType.manifest)\", \"digest\": \"\(digest(seed))\", \"size\": 1, "
                + "\"platform\": {\"os\": \"linux\", \"architecture\": \"\(platform)\"}\(note)}"
        }
        let entries = [
            entry(0, "amd64"), entry(1, "arm64"), entry(2, "unknown", digest(0)),
            entry(3, "unknown", digest(1)),
        ]
        let text = "{\"manifests\": [\(entries.joined(separator: ","))]}"
        let repository = try ImageReference(parsing: "a").repository
        for (platforms, found) in [
            ([Platform(os: "linux", architecture: "amd64")], [0, 2]),
            ([], [0, 1, 2, 3]),
        ] {
            var list = ImageList(platforms)
            let problem = list.add(root: try Manifest(parsing: Array(text.utf8)), in: repository)
            #expect(problem == nil)
            let digests = list.items.compactMap { item in
                switch item {
                case .manifest(let image), .attachment(let image): image.digest
                default: nil
                }
            }
            #expect(digests == found.map { digest(UInt8($0)) })
        }
    }

    @Test func includesIndexEntriesWithoutPlatform() throws {
        var list = ImageList([Platform(os: "linux", architecture: "amd64")])
        let problem = list.add(
            root: try index([nil, Platform(os: "linux", architecture: "arm64")]),
            in: try ImageReference(parsing: "a").repository)
        #expect(problem == nil)
        #expect(manifests(of: list) == [digest(0)])
    }

    @Test func listsAvailablePlatformsWhenRequestedOneIsMissing() throws {
        var list = ImageList(["linux/amd64", "linux/s390x"].compactMap { Platform(parsing: $0) })
        let index = try index(platforms("linux/amd64", "linux/arm64"))
        let repository = try ImageReference(parsing: "a").repository
        #expect(
            list.add(root: index, in: repository)
                == "no manifest for platform linux/s390x; available: linux/amd64, linux/arm64")
    }

    @Test func includesEachBlobOnceAndMarksForeignLayers() throws {
        func descriptor(_ seed: UInt8, _ size: Int, _ more: String = "") -> String {
            "{\"mediaType\": \"x/y\", \"digest\": \"\(digest(seed))\", \"size\": \(size)\(more)}"
        }
        let layers = [
            descriptor(1, 100), descriptor(2, 1000), descriptor(1, 100),
            descriptor(3, 5, ", \"urls\": [\"https://elsewhere.example/layer\"]"),
        ]
        let text = "{\"config\": \(descriptor(0, 7)), \"layers\": [\(layers.joined(separator: ","))]}"
        let repository = try ImageReference(parsing: "quay.io/a/b").repository
        var list = ImageList([Platform(os: "linux", architecture: "amd64")])
        let problem = list.add(root: try Manifest(parsing: Array(text.utf8)), in: repository)
        #expect(problem == nil)
        #expect(
            list.items.filter { $0.target != nil } == [
                .blob(repository, digest(0), size: 7), .blob(repository, digest(1), size: 100),
                .blob(repository, digest(2), size: 1000),
                .blob(repository, digest(3), size: 5, url: "https://elsewhere.example/layer"),
            ])
        #expect(list.knownBytes == 1112)
        #expect(list.items.compactMap(\.target).first == "/v2/quay.io/a/b/blobs/\(digest(0))")
    }
}

extension ImageList {
    fileprivate mutating func add(root: Manifest, in repository: Repository) -> String? {
        add(
            contentsOf: root, Digest(of: [255]), size: 0,
            for: .manifest(ImageReference(repository, tag: nil, digest: nil)))
    }
}

extension ImageList.Item {
    /// Nil for the lookups of attachments.
    fileprivate var target: String? {
        switch self {
        case .manifest(let image), .attachment(let image):
            ContentID.manifest(image.repository, image.manifest).requestTarget
        case .blob(let repository, let digest, _, _): ContentID.blob(repository, digest).requestTarget
        case .companion, .referrers: nil
        }
    }
}
