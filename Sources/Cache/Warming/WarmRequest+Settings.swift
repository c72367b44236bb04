import FeatureSettings
import NodeConfig
import OCI
import Prefetch
import Selectors
import Support

extension WarmSettings {
    /// Reads the sources of this list, which may have changed since the last run. Blocks.
    package func request(_ parser: PinPattern) throws(CommandFailure) -> WarmRequest {
        try WarmRequest(subjects, parser, platforms: platforms, isConfigured: true)
    }
}

extension KeepSettings {
    /// Reads the sources, which may name only images. Blocks.
    package func request(_ parser: PinPattern) throws(CommandFailure) -> WarmRequest {
        let request = try WarmRequest(sources, parser, isConfigured: true)
        guard request.modules.items.isEmpty else {
            throw CommandFailure(
                .usage, "\(request.modules.items[0]) is a module; list modules in a [[warm]] with pin = true")
        }
        return request
    }

    /// Returns the images that the sources name now, each with the platforms that compose files name for it.
    package func images(_ parser: PinPattern, content: any ContentService, warn: (String) -> Void)
        async throws -> [String: [Platform]]
    {
        var request = try await StateFile.onThread { try self.request(parser) }
        try await request.resolveInferredImages(with: content, parser)
        request.warnings.forEach(warn)
        return request.namedPlatforms
    }
}
