import Certificates
import Logging

extension Certificate {
    /// Whether this certificate should replace `current`, which is from the same CA: it is for another key, or it
    /// ends no sooner and has other names, or it ends at least a month later.
    func supersedes(_ current: Certificate) throws -> Bool {
        guard try current.publicKey.der == publicKey.der else { return true }
        return expiry >= current.expiry + (Set(current.hosts) == Set(hosts) ? 30 * 86_400 : 0)
    }

    var logFields: Logger.Metadata { ["names": "\(hosts.listed)", "fingerprint": "\(fingerprint)"] }
}
