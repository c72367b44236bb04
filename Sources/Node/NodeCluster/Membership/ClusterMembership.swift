import Gossip
import Support

/// This node's membership file: the root's public key, the node's certificate and the seeds. It is a text
/// file with one entry per line.
package struct ClusterMembership: Sendable {
    package static let version = "edgenode-cluster-v1"
    private static let limit = 64 << 10

    package var root: NodeID
    package var certificate: NodeCertificate
    package var seeds: [ClusterSeed]

    package func write(to path: String) throws(CommandFailure) {
        var lines = [Self.version, "root \(root)", "certificate \(Base64URL.encode(certificate.encoded))"]
        lines += seeds.map { "seed \($0.address) \($0.node)" }
        try PrivateFile.write(Array((lines.joined(separator: "\n") + "\n").utf8), to: path)
    }

    package static func read(_ path: String) throws(CommandFailure) -> ClusterMembership {
        let text = String(decoding: try PrivateFile.read(path, limit: limit), as: UTF8.self)
        let lines = text.split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
        guard lines.first == [version] else {
            throw CommandFailure(.badData, "\(path) does not begin with \(version)")
        }
        do {
            var (root, certificate): (NodeID?, NodeCertificate?) = (nil, nil)
            var seeds: [ClusterSeed] = []
            for line in lines.dropFirst() {
                switch (line.first, line.count) {
                case ("root", 2): root = try NodeID(parsing: line[1])
                case ("certificate", 2):
                    var reader = WireReader(Base64URL.decode(line[1]) ?? [])
                    certificate = try NodeCertificate(from: &reader)
                case ("seed", 3):
                    seeds.append(ClusterSeed(address: line[1], node: try NodeID(parsing: line[2])))
                default: throw WireError.malformed("the line \"\(line.first ?? "")\"")
                }
            }
            guard let root, let certificate else { throw WireError.truncated }
            return ClusterMembership(root: root, certificate: certificate, seeds: seeds)
        } catch {
            throw CommandFailure(.badData, "\(path) is corrupt: \(error)")
        }
    }
}
