import ArgumentParser
import Selectors
import Support

struct PinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pin",
        abstract: "Protect modules and images from expiry, eviction and deletion.",
        discussion: """
            Pinning a module keeps all of its versions, including those cached later; module@version keeps \
            one version. Pinning an image keeps the manifest of its tag or digest and all cached content \
            that it references. A pinned tag is never updated. Patterns with * and full reference names \
            (go/<module>@<version>.zip, oci/<registry>/<repository>:<tag>) also work. Pinning does not \
            fetch anything: see `edgenode warm --pin`. A pin of hosted content applies on all nodes.

            \(SelectorHelp.text)

            EXAMPLES
              edgenode pin golang.org/x/net@v0.34.0
              edgenode pin nginx:1.27 quay.io/team/app@sha256:...
              edgenode pin 'example.com/team/*' 'docker.io/library/debian:*-slim'
            """)

    @Argument(help: ArgumentHelp("Modules, module@version, images, or patterns.", valueName: "name"))
    var subjects: [String]
    @OptionGroup var location: NodeAddressOptions

    func run() async throws {
        let configuration = try await location.configuration(for: subjects)
        // Parse all names first, so that a mistake in any of them pins nothing.
        let parser = try PinPattern(configuration)
        let patterns = try subjects.map { try parser.parseNew($0) }
        try await location.withStore(configuration) { store in
            for pattern in patterns {
                try await store.pin(pattern)
                let isCached = location.url == nil ? try await store.missing([pattern]).isEmpty : true
                Terminal.show("pinned \(pattern)" + (isCached ? "" : ": not cached yet"))
            }
        }
    }
}

struct UnpinCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unpin", abstract: "Remove pins, so that the content can be evicted again.",
        discussion: "Accepts the same names as `edgenode pin`, or a line printed by `edgenode pins`.")

    @Argument(help: ArgumentHelp("Modules, module@version, images, or patterns.", valueName: "name"))
    var subjects: [String]
    @OptionGroup var location: NodeAddressOptions

    func run() async throws {
        let configuration =
            location.url == nil
            ? try location.options.load().configuration : try await location.configuration(for: subjects)
        let patterns = try PinPattern(configuration).parse(subjects)
        let missing = try await location.withStore(configuration) { store in
            var missing: [String] = []
            for pattern in patterns {
                if try await store.unpin(pattern) {
                    Terminal.show("unpinned \(pattern)")
                } else {
                    missing.append(pattern)
                }
            }
            return missing
        }
        guard missing.isEmpty else {
            throw CommandFailure(
                .incomplete,
                "no such pin: \(missing.joined(separator: ", ")); list the pins with `edgenode pins`")
        }
    }
}

struct PinsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pins", abstract: "List pins, one per line.")

    @OptionGroup var location: NodeAddressOptions

    func run() async throws {
        let pins = try await location.withStore(try location.options.load().configuration) {
            try await $0.pins()
        }
        for pin in pins.sorted() { Terminal.show(pin) }
    }
}
