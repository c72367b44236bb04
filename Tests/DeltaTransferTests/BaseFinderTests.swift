import OCI
import PullThrough
import Support
import Testing

@testable import DeltaTransfer

@Suite("The choice of bases")
struct BaseFinderTests {
    private let repository: Repository

    init() throws { repository = try #require(RepositoryKey("oci/registry.test/app@")?.value) }

    /// Each layer is a number that stands for its digest, and its size.
    private func image(at time: Int64, _ layers: (UInt8, Int64)..., on peer: String? = nil) -> (
        CachedImage, PeerName?
    ) {
        let layers = layers.map { CachedImage.Layer(digest: Digest(of: [$0]), size: $1, isStored: true) }
        return (
            CachedImage(repository: repository, time: time, isPublic: true, layers: layers),
            peer.map(PeerName.init)
        )
    }

    /// Chooses for the second layer of an image with the layers 1 and 9.
    private func choose(_ images: (CachedImage, PeerName?)...) -> [(number: UInt8?, holder: String?)] {
        let siblings = [1, 9].map { Descriptor(mediaType: "layer.tar", digest: Digest(of: [$0]), size: 1000) }
        let target = TargetLayer(name: LayerName(repository, Digest(of: [9])), size: 1000, siblings: siblings)
        return BaseFinder.choose(for: target, among: images, spread: 4).map { base in
            ((0...9).first { Digest(of: [$0]) == base.name.digest }, base.holder?.text)
        }
    }

    @Test func theNewestReplacedLayerIsTheOnlyBase() {
        #expect(
            choose(image(at: 0, (1, 1000), (2, 1000)), image(at: 9000, (1, 1000), (3, 995))).map(\.number)
                == [3])
    }

    @Test func otherReplacedLayersOfTheImageFollowWithinABudget() {
        #expect(choose(image(at: 0, (4, 1000), (2, 900), (5, 4000), (6, 10))).map(\.number) == [2, 4])
    }

    @Test(arguments: [false, true])
    func privateLayersAreOfferedOnlyForAPrivateLayer(includesPrivate: Bool) throws {
        let other = try #require(RepositoryKey("oci/registry.test/other@")?.value)
        let kinds = [(other, true), (repository, false), (other, false)]
        let images = kinds.enumerated().map { number, kind -> BaseFinder.HeldImage in
            let layer = CachedImage.Layer(digest: Digest(of: [UInt8(number)]), size: 1 << 20, isStored: true)
            return (CachedImage(repository: kind.0, time: 0, isPublic: kind.1, layers: [layer]), nil)
        }
        let target = TargetLayer(name: LayerName(repository, Digest(of: [9])), size: 1 << 20)
        let found = BaseFinder.candidates(for: target, among: images, includesPrivate: includesPrivate)
        let expected: [UInt8] = includesPrivate ? [1, 0, 2] : [0]
        #expect(found.map { $0.isReadable(with: target.name) } == expected.map { $0 != 2 })
        #expect(found.map(\.name.digest) == expected.map { Digest(of: [$0]) })
    }

    @Test func aSmallLayerHasNoBasesInOtherRepositories() throws {
        let other = try #require(RepositoryKey("oci/registry.test/other@")?.value)
        let images = [image(at: 0, (2, 200_000))]
        let counts = [repository, other].map { repository in
            let target = TargetLayer(name: LayerName(repository, Digest(of: [9])), size: 200_000)
            return BaseFinder.candidates(for: target, among: images, includesPrivate: false).count
        }
        #expect(counts == [1, 0])
    }

    @Test func aPeerIsAskedOnlyForALayerThatThisNodeLacks() {
        #expect(
            choose(image(at: 0, (1, 1000), (2, 1000)), image(at: 9000, (1, 1000), (3, 1000), on: "b")).map(
                \.holder) == ["b"])
        #expect(
            choose(image(at: 0, (1, 1000), (2, 1000)), image(at: 9000, (1, 1000), (2, 1000), on: "b")).map(
                \.holder) == [nil])
    }
}
