import NodeConfig
import Selectors
import Support

extension PinPattern {
    package init(_ configuration: NodeConfiguration) throws(CommandFailure) {
        self.init(
            try configuration.registryDirectory(), knowsNames: configuration.inherited.isComplete,
            publishedModules: configuration.go.hosted)
    }
}
