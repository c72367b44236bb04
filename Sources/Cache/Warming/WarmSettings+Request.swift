import NodeConfig
import Selectors
import Support

extension WarmSettings {
    /// Builds the request for this list. Its files are reread, because they may have changed since the last
    /// run.
    package func request(_ parser: PinPattern) throws(CommandFailure) -> WarmRequest {
        var request = WarmRequest(platforms: platforms, isStrict: false)
        for subject in subjects { try request.add(subject, parser) }
        return request
    }
}
