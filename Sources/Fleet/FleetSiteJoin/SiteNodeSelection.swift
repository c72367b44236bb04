import FleetModel
import NodeConfig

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
        case profile(ClientProfile)
        case removal
        case failure(String)
    }

    private static let reasonLimit = 3

    /// It has the latest profile, which may not be saved yet. Nil if the enrollment is corrupt.
    package private(set) var enrollment: ClientEnrollment?
    package private(set) var status = Status.unknown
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
        case .profile(let profile):
            // A removed node still has the site's secret, and may not know of its removal.
            guard !enrollment.profile.removedMembers.contains(where: { $0.key == profile.sender }) else {
                return note(.failure("this node was removed from the site"), from: address)
            }
            if !isSearching { guard case .unreachable = status else { return } }
            self.enrollment = enrollment.updated(with: profile, from: address)
            status = .connected(address: address)
            isSearching = false
        case .removal:
            status = .removed
            isSearching = false
        case .failure(let reason):
            failures[address] = reason
        }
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
