/// Chooses the uplinks that a node currently uses.
///
/// A node behind a regional parent has several sealed routes to its head office. It uses the first one, and each further
/// one only while those before it fail. It reports to a parent itself only if that does not pass sealed requests on.
enum UplinkSelection {
    /// - Parameter contact: returns the outcome of the last report to an uplink, or nil if there is none.
    /// - Returns: the uplinks in the order of preference.
    static func uplinks(in view: LinkView, contact: (Uplink) -> LinkStatus.Contact?) -> [Uplink] {
        var selected: [Uplink] = []
        var hasRoute = false
        for uplink in view.uplinks + view.fallbackUplinks where !selected.contains(uplink) {
            guard case .sealed(let relay) = uplink else {
                selected.append(uplink)
                continue
            }
            if hasRoute { continue }
            selected.append(uplink)
            switch contact(uplink) {
            case .unsupported where relay.isParent && !selected.contains(.parent(relay)):
                selected.append(.parent(relay))
            case .unsupported, .unreachable:
                break
            case .accepted, .refused, nil:
                hasRoute = true
            }
        }
        return selected
    }
}
