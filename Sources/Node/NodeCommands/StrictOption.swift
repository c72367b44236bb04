import ArgumentParser
import Support
import Workloads

/// The option that turns the warnings about sources into errors.
package struct StrictOption: ParsableArguments {
    @Flag(
        help:
            """
            Fail after any warning about the sources, even for a locally built image. For warm, also fail instead of \
            resolving a tag or a module query from the cache. For rollout create, also fail if a go.mod's toolchain is \
            left out, or if an import stands in for a registry that refuses or is unreachable.
            """
    )
    package var strict = false

    package init() {}

    package func check(_ warnings: [SourceWarning]) throws(CommandFailure) {
        guard strict, !warnings.isEmpty else { return }
        let summary =
            "stopped, because --strict is set and the sources have \(pluralize(warnings.count, "warning"))"
        throw CommandFailure(.badData, (warnings.map(\.text) + [summary]).joined(separator: "\n"))
    }

    /// Prints the warnings, unless they are errors.
    package func report(_ warnings: [SourceWarning]) throws(CommandFailure) {
        try check(warnings)
        for warning in warnings {
            Terminal.printError("\(warning.kind == .local ? "note" : "warning"): \(warning.text)")
        }
    }
}
