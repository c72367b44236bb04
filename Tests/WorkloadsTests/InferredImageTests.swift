import Support
import Testing

@testable import Workloads

@Suite struct InferredImageTests {
    private func file(_ text: String) throws -> WorkloadFile {
        try WorkloadFile(text, variables: ["R": "corp"])
    }

    @Test(arguments: [
        (#"args: ["-helper-image", "nginx:1"]"#, "nginx:1"),
        ("args: [--reloader=quay.io/a/b:v1]", "quay.io/a/b:v1"),
        ("command: sh -c 'run corp/job:3 now'", "corp/job:3"),
        ("env: [{name: HELPER, value: busybox:1.36}]", "busybox:1.36"),
        ("env: [{name: DB_IMAGE, value: redis:7}]", "redis:7"),
        (#"config: '{"image":"redis:7"}'"#, "redis:7"),
        ("images: {cache: redis:7}", "redis:7"),
        ("patch: [{op: replace, path: /spec/containers/0/image, value: redis:7}]", "redis:7"),
        ("proxy: {registry: quay.io, repository: a/b, tag: 2}", "quay.io/a/b:2"),
        ("secretsWebhook: docker://ghcr.io/a/b:1", "ghcr.io/a/b:1"),
    ])
    func recognizesAnImageByItsValue(field: String, image: String) throws {
        let file = try file("kind: Thing\n\(field)\n")
        #expect(file.images == [WorkloadFile.Image(name: image, line: 2, isInferred: true)])
        #expect(file.warnings.isEmpty)
    }

    @Test(arguments: [
        "address: redis:6379", "url: https://a.test/b:c", "host: db:10.0.0.1", "apiVersion: apps/v1",
        "taint: nvidia.com/gpu:NoSchedule", "password: ab/cd:ef", "description: as in quay.io/a/b:1",
        "imageGCThreshold: 80", "imagePullPolicy: Always", "status: {image: quay.io/a/b:1}",
        "port: 53:53/udp",
    ])
    func ignoresOtherValues(field: String) throws {
        let file = try file("kind: Thing\n\(field)\n")
        #expect(file.images.isEmpty && file.warnings.isEmpty)
    }

    @Test(arguments: [
        ("helperImage: quay.io/a/b", "quay.io/a/b"), ("image: {repository: a/b, tag: ''}", "a/b"),
        ("image: {tag: 1.2}", "\"image\""), ("arg: --x=quay.io/a/b:$(TAG)", "quay.io/a/b"),
        ("image: '{{ .Values.x }}'", "\"image\""), ("x: {enabled: false, y: a/b:1}", "a/b:1"),
    ])
    func warnsAboutIncompleteNames(field: String, subject: String) throws {
        let file = try file("kind: Thing\n\(field)\n")
        #expect(file.images.isEmpty)
        #expect(file.warnings.map { $0.text.hasPrefix("file:2: skipped \(subject)") } == [true])
    }

    @Test func expandsVariablesBeforeJudgingABuiltImage() throws {
        let file = try file(
            "services:\n  a: {build: ., image: '${U:-corp/a}:2'}\n  b: {build: ., image: '${R}:2'}\n")
        #expect(file.images.map(\.name) == ["corp/a:2"])
        #expect(file.warnings == [SourceWarning(.local, "file:3: skipped corp:2, which compose builds")])
    }

    @Test func readsConsecutiveJSONDocuments() throws {
        let pods = ["a", "b", "c"].map {
            #"{"kind": "Pod", "x": "}\"{", "containers": [{"image": "\#($0)"}]}"#
        }
        let file = try file(pods[0] + "\n" + pods[1] + pods[2])
        #expect(file.images.map { "\($0.line) \($0.name)" } == ["1 a", "2 b", "2 c"])
    }

    @Test func readsQuadlets() throws {
        let file = try file(
            """
            ; a comment
            [Container]
            Image=old:1
            Image = \\
              "docker://${REGISTRY}/till:2"
            #Image=other:1
            Mount=type=image,source=corp/model:1,destination=/m
            Mount=type=image,src=data.image,dst=/d
            Mount=type=image,src=localhost/own,dst=/o
            Environment=HELPER=corp/helper:1
            [Service]
            Environment=A=b REGISTRY=quay.io
            """)
        #expect(
            file.images.map { "\($0.line) \($0.name)" } == [
                "4 quay.io/till:2", "7 corp/model:1", "10 corp/helper:1",
            ])
        #expect(file.findings.references.map(\.path) == ["data.image"])
        #expect(file.warnings.count == 1)
        #expect(throws: CommandFailure.self) { try self.file("[Container]\nImage=corp/till:%i\n") }
    }

    @Test(arguments: [
        ("patches: [{patch: '[{op: replace, path: /spec/containers/0/image, value: redis}]'}]", true),
        ("patches: [{patch: 'spec: {imagePullSecrets: []}'}, {path: image.yaml}]", false),
        ("replacements: [{targets: [{fieldPaths: [spec.containers.0.image]}]}]", true),
        ("resources: [image.yaml]", false),
    ])
    func recognizesKustomizationsThatChangeImages(text: String, changesImages: Bool) {
        #expect(Kustomization(text)?.changesImages == changesImages)
    }

    @Test func valuesOfAReleaseKeepTheirTypes() throws {
        let text =
            "kind: HelmRelease\nspec:\n  chart: {spec: {chart: db}}\n  values: {a: 1.10, b: '1', c: \"x\\n\\\"\", d: , e: [no]}\n"
        #expect(
            try file(text).findings.releases.map(\.chart.values) == [
                [#"{"a": 1.10, "b": "1", "c": "x\x0a\x22", "d": null, "e": [no]}"#]
            ])
    }
}
