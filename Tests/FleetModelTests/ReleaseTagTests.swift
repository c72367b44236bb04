import OCI
import Support
import Testing

@testable import FleetModel

@Suite struct ReleaseTagTests {
    /// Each revision lists its images as `name=content`.
    @Test(
        arguments: [
            (["docker.io/library/redis:7=a quay.io/t/till:1=b"], ["till:1"]),
            (
                [
                    "docker.io/library/redis:7=a quay.io/t/pos:1=b",
                    "docker.io/library/redis:7=a quay.io/t/pos:2=c",
                ], ["pos:1", "pos:2"]
            ),
            (
                ["quay.io/t/pos:stable=a quay.io/t/pos:1=a", "quay.io/t/pos:stable=b quay.io/t/pos:2=b"],
                ["pos:1", "pos:2"]
            ),
            (["quay.io/t/pos:1=a", "", "docker.io/library/redis:7=b"], ["pos:1", "redis:7"]),
            (["quay.io/t/pos=a"], ["pos@sha256:aaaaaaaaaaaa"]),
        ] as [([String], [String])])
    func namesEachRevisionAfterItsMainImage(revisions: [String], tags: [String]) throws {
        var history = RolloutHistory(name: "till")
        var last: Rollout?
        for images in revisions {
            var content = Rollout.Content()
            for image in images.split(separator: " ") {
                let name = image.dropLast(2).split(separator: ":")
                let path = name[0].split(separator: "/", maxSplits: 1)
                content.images.append(
                    try Rollout.Image(
                        Repository(RegistryHost(path[0]), RepositoryName(path[1])),
                        tag: name.dropFirst().first.map { try OCI.Tag(String($0)) },
                        digest: Digest(
                            parsing: "sha256:" + String(repeating: String(image.suffix(1)), count: 64)),
                        isPrivate: false))
            }
            let rollout = Rollout("till", after: last, content, Rollout.Delivery(), now: 1000)
            history.record(rollout)
            last = rollout
        }
        #expect(history.releaseTags.map(\.tag) == tags)
    }
}
