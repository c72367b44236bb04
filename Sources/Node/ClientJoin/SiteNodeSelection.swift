import NodeConfig
import NodeTrust

/// Decides from the answers of a site's nodes which of them a client node uses. It does no I/O.
package struct SiteNodeSelection: Sendable {
    package enum Status: Sendable, Equatable {
        /// No search has ended yet.
        case unknown
        case connected(address: String)
        case unreachable(reason: String)
        case removed
    }

    /// The result of a request for the profile.
    enum Answer: Sendable {
        case profile(ClientProfile, from: SiteServer)
        case removal
        case failure(String)
    }

    private static let reasonLimit = 3

    /// It has the latest profile, which may not be saved yet. Nil if the enrollment is corrupt.
    package private(set) var enrollment: ClientEnrollment?
    package private(set) var status = Status.unknown
    /// The node at the address in use.
    private(set) var server: SiteServer?
    /// Whether a search waits for its first answer.
    private(set) var isSearching = false
    private var failures: [String: String] = [:]

    init(_ enrollment: ClientEnrollment?) { self.enrollment = enrollment }

    /// The addresses in the order in which a search asks them: the one in use, and then the members by their keys. The
    /// first member holds the site's connection to the head office.
    package var addresses: [String] {
        let known = enrollment?.addresses ?? []
        guard case .connected(let address) = status else { return known }
        return [address] + known.filter { $0 != address }
    }

    /// The node in use stays in use until the search has a result.
    mutating func beginSearch() {
        isSearching = true
        failures = [:]
    }

    /// The first node that answers a search is chosen. A late answer counts only if the search has found none.
    mutating func note(_ answer: Answer, from address: String) {
        guard let enrollment else { return }
        switch answer {
        case .profile(let profile, let sender):
            if let reason = objection(to: sender, claiming: profile.sender) {
                return note(.failure(reason), from: address)
            }
            if !isSearching {
                guard case .unreachable = status else { return learn(from: profile, of: sender) }
            }
            self.enrollment = enrollment.updated(with: profile, from: address, proof: sender.proof)
            server = sender
            status = .connected(address: address)
            isSearching = false
        case .removal:
            status = .removed
            isSearching = false
        case .failure(let reason):
            failures[address] = reason
        }
    }

    /// Learns whom to trust from the profile of another node than the one in use, which may not say that it has lost the
    /// trust. If it has, the next request starts a search.
    mutating func learn(from profile: ClientProfile, of sender: SiteServer) {
        guard let proof = sender.proof, objection(to: sender, claiming: profile.sender) == nil else { return }
        enrollment?.trust?.learn(from: profile, proof: proof)
        if enrollment?.signedLogin == nil { enrollment?.signedLogin = profile.signedLogin }
        guard case .connected = status, let server, let key = enrollment?.profile.sender,
            objection(to: server, claiming: key) != nil
        else { return }
        status = .unknown
    }

    /// - Parameter key: the sender that the server's profile names, which is all that a member of release 0.6.0 shows.
    private func objection(to server: SiteServer, claiming key: String) -> String? {
        guard let enrollment else { return nil }
        if let reason = server.objection(of: enrollment.trust) { return reason }
        guard server.proof == nil else { return nil }
        let isRemoved = enrollment.profile.removedMembers.contains { $0.key == key }
        return isRemoved || enrollment.trust?.refuses(key) == true ? "\(MemberTrust.Refusal.revoked)" : nil
    }

    /// Ends a search that no node has answered. A removal stays in effect until a node sends a profile.
    mutating func endSearch() {
        guard isSearching else { return }
        isSearching = false
        guard status != .removed else { return }
        guard enrollment != nil else {
            status = .unreachable(reason: "this machine's enrollment is corrupt")
            return
        }
        let reasons = addresses.prefix(Self.reasonLimit).map { "\($0): \(failures[$0] ?? "no answer")" }
        status = .unreachable(reason: reasons.joined(separator: "; "))
    }
}
