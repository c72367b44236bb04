import OCI
import Support
import Testing

@testable import Workloads

@Suite struct WorkloadFileTests {
    private func images(_ text: String, variables: [String: String] = [:]) throws -> [String] {
        try WorkloadFile(text, variables: variables).images.map {
            "\($0.line) \($0.name)"
        }
    }

    private func failure(_ text: String) throws -> String {
        try #require(throws: CommandFailure.self) { try images(text) }.message
    }

    @Test func findsImagesInKubernetesObjects() throws {
        let text = """
            ---
            # Source: chart/templates/empty.yaml
            ---
            kind: CronJob
            spec:
              jobTemplate: {spec: {template: {spec: {
                initContainers: [{image: "busybox:1.36"}],
                containers: [{image: site/till:4.20, env: [{name: image, value: x}]}],
                volumes: [{image: {reference: site/model:1}}, {emptyDir: {}}]}}}}
            ---
            kind: CustomResourceDefinition
            spec: {properties: {containers: {items: {properties: {image: {type: string}}}}}}
            ---
            {"kind": "List", "items": [{"spec": {"containers": [{"image": "redis"}]}}]}
            """
        #expect(try images(text) == ["7 busybox:1.36", "8 site/till:4.20", "9 site/model:1", "14 redis"])
    }

    @Test func readsThePlatformsOfComposeServices() throws {
        let text = """
            x-arm: &arm {platform: linux/arm/v7}
            services:
              plain: {image: a/plain, platform: linux}
              named: {image: a/named, platform: linux/386}
              merged: {<<: *arm, image: a/merged}
              variable: {image: a/variable, platform: "${PLATFORM:-arm64}"}
              inherits: {image: a/inherits, extends: named}
              overrides: {extends: {service: plain}, platform: linux/s390x}
              unset: {image: a/unset, platform: $PLATFORM}
              typo: {image: a/typo, platform: linux-amd64}
            """
        let file = try WorkloadFile(text)
        let named = file.images.compactMap { image in image.platform.map { "\(image.name) \($0)" } }
        #expect(
            named == [
                "a/plain linux/s390x", "a/named linux/386", "a/merged linux/arm/v7", "a/variable linux/arm64",
                "a/inherits linux/386",
            ])
        #expect(file.warnings.map { $0.text.prefix(7) } == ["file:9:", "file:10"])
    }

    @Test func findsImagesInComposeServices() throws {
        let text = """
            x-base: &base
              image: ${REGISTRY:-site}/till:$TAG
            services:
              till: {<<: *base}
              built: {build: ., image: local}
              pushed: {build: ., image: "site/web:${WEB:-${TAG}}"}
              none: {build: .}
            """
        #expect(try images(text, variables: ["TAG": "5"]) == ["2 site/till:5", "6 site/web:5"])
        #expect(try failure(text).hasPrefix("file:2: ${REGISTRY:-site}/till:$TAG needs TAG"))
    }

    @Test func dockerfileStagesAndArguments() throws {
        let text = """
            # syntax=docker/dockerfile:1
            ARG GO="1.26"
            FROM --platform=$BUILDPLATFORM \\
                golang:${GO} AS build
            RUN --mount=type=bind,from=site/tools:1,target=/t <<EOF
            FROM inside
            EOF
            from nginx as nginx
            FROM build
            FROM scratch
            COPY --from=build /a /a
            COPY --from=0 /a /a
            COPY --chown=1 --from=site/certs /a /a
            """
        #expect(
            try images(text) == [
                "1 docker/dockerfile:1", "3 golang:1.26", "5 site/tools:1", "8 nginx", "13 site/certs",
            ])
        #expect(try failure("ARG BASE\nFROM $BASE\n") == "file:2: $BASE needs BASE; give its ARG a default")
    }

    @Test func templatesAndBrokenFilesNameTheirLine() throws {
        #expect(
            try failure("kind: Pod\nspec:\n  containers:\n  - image: \"{{ .Values.a }}\"\n").hasPrefix(
                "file:4: "))
        #expect(try failure("kind: Pod\nspec:\n\tcontainers: []\n").hasPrefix("file:3: invalid YAML"))
    }

    @Test(arguments: [
        "RUN cat <<EOF>/etc/x\nFROM no\nEOF", "RUN cat <<-'END-OF-FILE'\nFROM no\n\tEND-OF-FILE",
        "RUN echo \"usage: cat <<EOF\" $((1<<n))\n\n", "RUN python3 <<_EOF_\nfrom os import path\n_EOF_",
    ])
    func hereDocumentsHideOnlyTheirOwnLines(_ instruction: String) throws {
        #expect(try images("FROM a\n\(instruction)\nFROM b\n") == ["1 a", "5 b"])
    }

    @Test func dockerfilesThatBuildWithoutArguments() throws {
        let text = "ARG MIRROR\nFROM ${MIRROR}a AS base-amd64\nFROM base-${TARGETARCH}\n"
        #expect(try images(text) == ["2 a"])
        #expect(try failure("ARG V\nFROM a:${V}\n").contains("needs V"))
        #expect(try failure("FROM a\nRUN <<EOF\nFROM b\n").hasPrefix("file:2: the here-document"))
    }

    @Test func filesThatKubectlAndComposeAccept() throws {
        let objects = """
            kind: Prometheus
            spec: {image: "quay.io/p:1"}
            ---
            kind: Pod
            metadata: {labels: {app: a, "app": b, app: c}, annotations: {note: "\\ud83d\\ude00"}}
            spec:
              containers:
              - image: old
                image: new
              - image: auto
            """
        #expect(try images(objects) == ["2 quay.io/p:1", "9 new"])
        let compose = """
            x-a: &a {image: a}
            x-b: &b {restart: always}
            x-more: &more {two: {image: b}}
            services:
              <<: *more
              one:
                <<: *a
                <<: *b
              none: {image: !reset null}
            """
        #expect(try images(compose) == ["1 a", "3 b"])
    }

    @Test func reportsTheErrorOfEachDocumentWithItsLine() throws {
        #expect(
            try failure("a: &a 1\n---\nb: *a\n---\nc: 1\nd: \u{1}\n---\ne: &e [*e]\n") == """
                file:3: invalid YAML: found undefined alias
                file:6: invalid YAML: control characters are not allowed
                file:8: invalid YAML: found undefined alias
                """)
    }

    @Test func rejectsDeepNesting() throws {
        #expect(try failure("a: " + String(repeating: "[", count: 100_000)).hasPrefix("file:1: too large"))
    }

    @Test func whatIsNotFollowedIsReported() throws {
        #expect(try failure("images:\n- {name: a, newTag: '4'}\n").hasPrefix("file:2: kustomize"))
        #expect(try failure("include: [b.yaml]\n").hasPrefix("/nonexistent/b.yaml: cannot be read"))
        #expect(try failure("include: ['oci://a.test/b']\n").hasPrefix("file:1: a remote file"))
        #expect(try failure("include: [file]\n").hasPrefix("file:1: the files include each other"))
        #expect(try failure("services:\n  a: {extends: b}\n").hasPrefix("file:2: cannot extend"))
        #expect(try failure("services:\n  a: {extends: a}\n").hasPrefix("file:2: services extend each other"))
        #expect(
            try failure("services:\n  a: {image: a}\n  a: {image: b}\n").hasPrefix(
                "file:3: a is defined twice"))
    }

    @Test func aliasesCannotMultiplyTheWork() throws {
        let levels = (1..<40).map { "a\($0): &a\($0) [*a\($0 - 1), *a\($0 - 1), *a\($0 - 1)]\n" }
        #expect(try failure("a0: &a0 [x]\n" + levels.joined()).contains("too large"))
    }

    @Test(arguments: ["nginx:1.27\n", "golang.org/x/net v0.34.0\n", "module a.test/b\n", "from\n"])
    func listsAreNotWorkloads(_ text: String) { #expect(WorkloadFile.kind(of: text) == nil) }
}
