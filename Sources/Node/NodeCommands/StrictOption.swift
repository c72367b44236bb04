import ArgumentParser
import Support

/// The option that turns the warnings about sources into errors.
package struct StrictOption: ParsableArguments {
    @Flag(
        help:
            """
            Fail if a source has a file that is not understood, or if an image, a chart or a toolchain is skipped. \
            For rollout create and warm, also fail instead of resolving a tag or a module query from the cache.
            """
    )
    package var strict = false

    package init() {}

    package func check(_ warnings: [String]) throws(CommandFailure) {
        guard strict, !warnings.isEmpty else { return }
        let summary =
            "stopped, because --strict is set and the sources have \(pluralize(warnings.count, "warning"))"
        throw CommandFailure(.badData, (warnings + [summary]).joined(separator: "\n"))
    }

    /// Prints the warnings, unless they are errors.
    package func report(_ warnings: [String]) throws(CommandFailure) {
        try check(warnings)
        for warning in warnings { Terminal.printError("warning: \(warning)") }
    }
}
