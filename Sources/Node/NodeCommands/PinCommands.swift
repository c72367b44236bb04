import ArgumentParser
import Holds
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
        discussion: """
            Accepts the same names as `edgenode pin`, or a line printed by `edgenode pins`. A pin that only a \
            rollout or [keep] holds is refused, with the command that releases it.
            """)

    @Argument(help: ArgumentHelp("Modules, module@version, images, or patterns.", valueName: "name"))
    var subjects: [String]
    @OptionGroup var location: NodeAddressOptions

    func run() async throws {
        let configuration =
            location.url == nil
            ? try location.options.load().configuration : try await location.configuration(for: subjects)
        let patterns = try PinPattern(configuration).parse(subjects)
        let failures = try await location.withStore(configuration) { store in
            let holds = Dictionary(grouping: try await store.holds() ?? [], by: \.pin)
            var failures: [String] = []
            for pattern in patterns {
                do {
                    if try await store.unpin(pattern) {
                        show(unpinned: pattern, holds[pattern] ?? [])
                    } else {
                        failures.append("no such pin: \(pattern); list the pins with `edgenode pins`")
                    }
                } catch let failure as CommandFailure where failure.status == .incomplete {
                    failures.append(failure.message)
                }
            }
            return failures
        }
        guard failures.isEmpty else { throw CommandFailure(.incomplete, failures.joined(separator: "\n")) }
    }

    private func show(unpinned pattern: String, _ holds: [Hold]) {
        Terminal.show("unpinned \(pattern)")
        for hold in holds {
            guard case .warmList = hold.owner else { continue }
            Terminal.printError(
                "the next run of \(hold.owner) pins it again, unless you remove it from the list")
        }
        let remaining = holds.filter { !$0.owner.isUnpinnable }
        if !remaining.isEmpty {
            Terminal.printError("it is still \(Holder.explain(remaining, separator: ". "))")
        }
    }
}

struct PinsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "pins", abstract: "List pins, one per line.")

    @Flag(help: "Group the pins and the hosted names in use by owner, and show how to release them.")
    var owners = false
    @OptionGroup var location: NodeAddressOptions

    func run() async throws {
        let (pins, holds) = try await location.withStore(try location.options.load().configuration) {
            (try await $0.pins(), try await $0.holds())
        }
        if owners { return try showOwners(holds) }
        // Scripts read standard output, so it has only the patterns.
        for pin in pins.sorted() { Terminal.show(pin) }
        let others = Holder.all(of: (holds ?? []).filter { $0.local && $0.owner != .operator })
        guard !others.isEmpty else { return }
        let names = others.map { "\($0.owner)" }.joined(separator: ", ")
        Terminal.printError("the owners of these pins include \(names); see `edgenode pins --owners`")
    }

    private func showOwners(_ holds: [Hold]?) throws {
        guard let holds else {
            throw CommandFailure(
                .unavailable, "the node does not report owners; upgrade it, or restart it if you have")
        }
        for holder in Holder.all(of: holds) {
            Terminal.show(holder.name)
            for pin in holder.pins { Terminal.show("  \(pin)") }
            Terminal.show("  to release: \(holder.remedy(for: "PIN"))")
        }
    }
}
