import Holds
import Prefetch
import ProxyFront
import Support

/// The holds that apply to a node: those on its store, and those of all nodes and sites on hosted content.
package struct HoldTable: Sendable {
    private let local: ManagedPins
    private let host: (any HostedContentAdmin)?

    package init(_ local: ManagedPins, _ host: (any HostedContentAdmin)?) {
        self.local = local
        self.host = host
    }

    /// Returns this node's pins and all nodes' pins of hosted content. The node's internal pins are omitted, since
    /// operators must not remove them.
    package func pins() async throws -> [String] {
        (host?.pins ?? []).union(try await local.store.pins()).subtracting(GoModuleResponder.ownPins).sorted()
    }

    /// Returns the holds whose pins `isWanted` accepts, one for each pin and owner.
    package func holds(where isWanted: (String) -> Bool = { _ in true }) async throws -> [Hold] {
        let own = try await local.holds().filter {
            isWanted($0.pin) && !GoModuleResponder.ownPins.contains($0.pin)
        }
        // The hosted log does not say which of the operator's pins warming has made.
        let known = Set(own.filter(\.owner.isUnpinnable).map(\.pin))
        let shared = (host?.holds(where: isWanted) ?? []).filter {
            $0.owner != .operator || !known.contains($0.pin)
        }
        return (own + shared).merged()
    }

    package func pin(_ pattern: String) async throws {
        try await host?.pin(pattern)
        try await local.pin(pattern)
    }

    /// Ends the operator's hold, on all nodes if the content is hosted, and returns whether there was one.
    /// - Throws: `CommandFailure.incomplete` if the pin has only other owners.
    package func unpin(_ pattern: String) async throws -> Bool {
        let wasLocal = try await local.removeOperatorPins { Set($0).intersection([pattern]) }
        if try await host?.unpin(pattern) == true || wasLocal { return true }
        let others = try await holds { $0 == pattern }
        guard !others.isEmpty else { return false }
        throw CommandFailure(.incomplete, "cannot unpin \(pattern) because it is \(Holder.explain(others))")
    }
}
