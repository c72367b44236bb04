import HTTPFront
import NodeConfig

extension NodeConfiguration {
    /// The configuration of the control server, with its ephemeral loopback port for scripts. The node adds the
    /// `ControlSocket` for its own commands.
    package var controlConfiguration: HTTPServer.Configuration {
        var control = HTTPServer.Configuration(listen: [HTTPServer.Listen(host: "127.0.0.1", port: 0)])
        control.eventLoops = 1
        control.diskThreads = 1
        control.limits.connections = 256
        control.limits.requestBody = AdminProtocol.requestLimit
        control.timeouts.writeStall = limits.stallTimeout
        return control
    }
}
