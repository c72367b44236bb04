import FeatureSettings
import NodeConfig
import OCI
import Prefetch
import Selectors
import Support
import Workloads

extension WarmSettings {
    /// Reads the sources of this list, which may have changed since the last run. Blocks.
    package func request(_ parser: PinPattern) throws(CommandFailure) -> WarmRequest {
        try WarmRequest(subjects, parser, platforms: platforms, isConfigured: true)
    }
}

extension KeepSettings {
    /// Reads the sources, which may name only images. Blocks.
    package func request(_ parser: PinPattern) throws(CommandFailure) -> WarmRequest {
        let request = try readableRequest(parser)
        if let failure = request.failures.first { throw failure }
        return request
    }

    /// Returns the images that the sources name now, as far as they can be read.
    package func images(_ parser: PinPattern, content: any ContentService, warn: (String) -> Void)
        async throws -> ImageKeeper.Listing
    {
        var request = try await StateFile.onThread { try self.readableRequest(parser) }
        try await request.resolveInferredImages(with: content, parser)
        for warning in request.warnings { warn(warning.text) }
        return (request.namedPlatforms, request.failures.first?.message)
    }

    private func readableRequest(_ parser: PinPattern) throws(CommandFailure) -> WarmRequest {
        let request = WarmRequest(readableOf: sources, parser, isConfigured: true)
        guard request.modules.items.isEmpty else {
            throw CommandFailure(
                .usage, "\(request.modules.items[0]) is a module; list modules in a [[warm]] with pin = true")
        }
        return request
    }
}
