import Foundation
import Gossip
import Testing

struct WithheldTrustTests {
    @Test func anotherReusableTokenRestoresTheTrustOnlyUntilItExpires() throws {
        var bench = try CoreBench(1)
        let key = try NodeKey.generate()
        func certificate(roles: Roles) throws -> NodeCertificate {
            let oneTime = try NodeKey.generate()
            let serial = InvitationSerial.shared(until: bench.wall.addingTimeInterval(3600))
            return NodeCertificate(
                invitation: bench.cluster.invitation(key: oneTime, serial: serial, roles: roles),
                node: key.id,
                joined: bench.wall, key: oneTime)
        }
        let credentials = try ClusterCredentials(
            key: key, secret: bench.cluster.secret, root: bench.cluster.root.id,
            certificate: try certificate(roles: .untrustedInZone))
        let other = try certificate(roles: .trustedInZone)
        bench.add(credentials, seeds: [CoreBench.endpoint(0)])
        bench.run(for: .seconds(10))

        func admittedRoles() -> Roles? {
            var core = bench.cores[0]
            let shown = CertifiedMemberRecord(
                record: bench.cores[1].certifiedRecord.record, certificate: other)
            return core.admit(shown, wall: bench.wall).success?.roles
        }
        #expect(admittedRoles() == .trustedInZone)
        bench.skip(.seconds(3 * 3600))
        #expect(admittedRoles() == .untrustedInZone)
    }
}
