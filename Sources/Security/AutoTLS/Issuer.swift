import Certificates
import Gossip
import Support

import struct FoundationEssentials.Date

/// The built-in CA on the node that has its key. All methods block.
package struct Issuer: Sendable {
    package let constraints: [NameConstraint]
    /// The names that every node's certificate has, such as that of a load balancer.
    package let shared: [HostName]
    package let authority: CertificateAuthority
    let directory: TLSDirectory

    package init(_ directory: TLSDirectory) throws {
        guard let certificate = directory.authority else {
            throw CommandFailure(
                .badData, "\(directory.authorityFile) is missing or corrupt; run edgenode tls init")
        }
        self.directory = directory
        (constraints, shared) = Self.names(in: directory)
        authority = try CertificateAuthority(
            certificate, key: try directory.key(in: directory.authorityKeyFile))
    }

    /// Creates the CA, or adds names to the existing one.
    /// - Parameter hosts: names that the constraints must allow too.
    package init(
        creating directory: TLSDirectory, permitting wanted: [NameConstraint], hosts: [HostName],
        shared: [HostName]
    ) throws {
        guard directory.isIssuer || directory.authority == nil else {
            throw CommandFailure(
                .cannotCreate,
                "this node gets its certificate from another member; run the command there, or remove \(directory.path) for a new CA"
            )
        }
        let (key, earlier) = (try directory.key(in: directory.authorityKeyFile), Self.names(in: directory))
        var constraints = earlier.constraints
        for constraint in NameConstraint.privateNames + wanted where !constraints.contains(constraint) {
            constraints.append(constraint)
        }
        let base = try CertificateAuthority(key: key, permitting: constraints)
        constraints += Set(hosts + shared).sorted().filter { !base.permits($0) }.compactMap {
            NameConstraint("\($0)")
        }
        (self.directory, self.constraints, self.shared) = (
            directory, constraints, Set(earlier.shared + shared).sorted()
        )
        if constraints == earlier.constraints, let certificate = directory.authority {
            authority = try CertificateAuthority(certificate, key: key)
        } else {
            authority = try CertificateAuthority(key: key, permitting: constraints)
        }
        if let previous = directory.authority, previous.der != authority.certificate.der {
            try directory.write(directory.earlierAuthorities + previous.pem, to: directory.earlierFile)
        }
        try directory.write(authority.certificate.pem, to: directory.authorityFile)
        try directory.write(
            (constraints.map { "permit \($0)\n" } + self.shared.map { "shared \($0)\n" }).joined(),
            to: directory.namesFile)
        try directory.changeGrants { $0.renewAll() }
    }

    static func names(in directory: TLSDirectory) -> (
        constraints: [NameConstraint], shared: [HostName]
    ) {
        let lines = ((try? TextFile(directory.namesFile).text) ?? "").split(separator: "\n")
        func values(_ prefix: String) -> [String] {
            lines.filter { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) }
        }
        return (
            values("permit ").compactMap(NameConstraint.init), values("shared ").compactMap(HostName.init)
        )
    }

    /// Seconds since 1970.
    var now: Int { Int(max(Date.now, TrustedClock.build).timeIntervalSince1970) }

    /// Issues a certificate for the shared names and for those of `hosts` that the constraints allow.
    func issue(
        to key: PublicKey, for hosts: [HostName], until end: Int,
        subject: String = CertificateAuthority.defaultSubject
    ) throws -> Certificate {
        try authority.issue(
            to: key, for: Set(hosts + shared).sorted().filter(authority.permits), until: end, subject: subject
        )
    }

    /// Renews this node's own certificate if its names have changed or if it has an end date. A thief of this node
    /// has the CA's key, so an end date would only make the node's clients depend on its clock.
    @discardableResult
    package func renew(for hosts: [HostName]) throws -> Bool {
        let key = try directory.key(in: directory.settings.keyFile)
        let next = try issue(to: key.publicKey, for: hosts, until: CertificateAuthority.never)
        return try directory.locked {
            // The head office's certificate may have arrived in the meantime.
            try directory.isIssuer && directory.install(next, from: authority.certificate)
        }
    }
}
