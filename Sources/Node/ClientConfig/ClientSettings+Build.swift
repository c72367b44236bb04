import NodeConfig
import NodeEnvironment
import Support
import Upstream

// go's settings for a container build, which has neither the machine's CAs nor its loopback interface
// (docs/clients.md).

extension ClientSettings {
    /// Options for `docker build` and similar commands. Each is one word without quotes, for `$(...)`.
    var buildArguments: String {
        ["GOPROXY", "GONOSUMDB", "GOSUMDB"].map { name in
            // A space would start another option.
            let text = PercentEncoding.encode(value(of: name)) { $0 <= 0x20 || $0 >= 0x7f }
            return "--build-arg=\(name)=\(text)"
        }.joined(separator: " ")
    }
}

extension NodeConfiguration {
    /// Returns the URL at which a container reaches this node.
    /// - Parameters:
    ///   - url: the URL at which the container's machine has reached it, perhaps through its relay.
    ///   - hasBuiltInCA: whether the node's certificate is from a CA that no base image trusts.
    package func buildURL(for url: String, hasBuiltInCA: Bool) -> String {
        guard let origin = try? UpstreamURL(parsing: url).origin else { return url }
        let scheme = hasBuiltInCA && !refusesHTTP ? .http : origin.scheme
        guard origin.isLoopback, let listener = node.listen.first(where: { !$0.isLoopback }) else {
            return "\(UpstreamOrigin(scheme: scheme, host: origin.host, port: origin.port))"
        }
        let hosts =
            ["0.0.0.0", "::"].contains(listener.host)
            ? NetworkInterfaces.outward(NetworkInterfaces.addresses) : [listener.host]
        let host = hosts.first { !$0.contains(":") } ?? hosts.first ?? "127.0.0.1"
        return "\(UpstreamOrigin(scheme: scheme, host: host, port: .init(listener.port)))"
    }
}
