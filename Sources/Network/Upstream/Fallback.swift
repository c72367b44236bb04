/// An entry in an ordered list of sources, with the semantics of the GOPROXY separators.
package struct Fallback<Member: Sendable>: Sendable {
    package let member: Member
    /// Whether the next entry is tried after any failure (`|`), rather than only after "not found" (`,`).
    package let onAnyFailure: Bool

    package init(_ member: Member, onAnyFailure: Bool = false) {
        self.member = member
        self.onAnyFailure = onAnyFailure
    }
}

extension Array {
    /// Tries the entries in order until one succeeds.
    /// - Returns: The result and the index of the entry.
    /// - Throws: The failure that is most informative for a client.
    package func firstSuccess<Member, Success>(
        _ ask: (Member) async throws(UpstreamFailure) -> Success
    ) async throws(UpstreamFailure) -> (Success, index: Int) where Element == Fallback<Member> {
        var best: UpstreamFailure?
        for (index, entry) in enumerated() {
            do {
                return (try await ask(entry.member), index)
            } catch {
                if best.map({ error.tellsMore(than: $0) }) ?? true { best = error }
                if error == .cancelled || !error.permitsNext(entry.onAnyFailure) { break }
            }
        }
        throw best ?? .unreachable(upstream: "upstream", reason: "no upstream is configured")
    }
}

extension UpstreamFailure {
    /// Returns whether the next entry of a list is tried after this failure.
    package func permitsNext(_ onAnyFailure: Bool) -> Bool {
        // A client node gets elsewhere what its site cannot serve.
        if case .refused(let refusal) = self, isOfSite {
            return !refusal.isNotFound && !refusal.isDenialBySite
        }
        // Another parent is tried when one is down, not to bypass its refusal.
        if case .refused(let refusal) = self, refusal.isOfParent, refusal.status < 500 { return false }
        return isNotFound || onAnyFailure
    }

    /// Returns whether this failure is reported to the client instead of an earlier one. "Not found" is
    /// reported only if every upstream that was tried returned it, apart from the site of a client node, which would
    /// have asked the same upstream.
    package func tellsMore(than earlier: UpstreamFailure) -> Bool {
        !isNotFound || earlier.isNotFound || earlier.isOfSite
    }
}
