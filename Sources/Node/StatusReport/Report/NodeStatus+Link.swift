extension NodeStatus {
    /// The name of the link whose traffic the node counts. That of a client node is mostly its site's LAN, but includes
    /// direct fetches while the site is down.
    package var linkName: String { isClientNode == true ? "network" : "WAN" }
}
