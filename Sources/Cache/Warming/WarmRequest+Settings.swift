import FeatureSettings
import NodeConfig
import Selectors
import Support

extension WarmSettings {
    /// Reads the sources of this list, which may have changed since the last run. Blocks.
    package func request(_ parser: PinPattern) throws(CommandFailure) -> WarmRequest {
        var request = WarmRequest(platforms: platforms, isStrict: false)
        for subject in subjects { try request.add(subject, parser) }
        return request
    }
}

extension KeepSettings {
    /// Reads the sources and returns the images that they name. Blocks.
    package func images(_ parser: PinPattern, warn: (String) -> Void) throws(CommandFailure) -> [String] {
        var request = WarmRequest(isStrict: false)
        for source in sources { try request.add(source, parser) }
        request.warnings.forEach(warn)
        guard request.modules.items.isEmpty else {
            throw CommandFailure(
                .usage, "\(request.modules.items[0]) is a module; list modules in a [[warm]] with pin = true")
        }
        return request.imageNames.map(\.name)
    }
}
