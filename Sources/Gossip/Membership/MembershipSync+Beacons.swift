/// Syncs with the senders of beacons. A member is reached at the source of its beacon for as long as its advertised
/// address does not work.
extension MembershipSync {
    func startSync(with beacon: Beacon, at endpoint: Endpoint, _ cluster: inout ClusterView) {
        let node = cluster.position(of: beacon.sender).map { cluster[$0].node }
        startSync(node, at: endpoint, for: .beacon(at: endpoint), &cluster)
    }

    mutating func finishBeaconSync(
        at endpoint: Endpoint, _ result: Result<(NodeID, [UInt8]), ExchangeFailure>,
        _ cluster: inout ClusterView
    ) {
        guard let node = finish(at: endpoint, result, &cluster), let position = cluster.position(of: node),
            cluster[position].isReached
        else { return }
        let own = cluster.configuration.endpoints
        let isAdvertised = cluster[position].certifiedRecord.record.endpoints.contains(endpoint)
        cluster[position].locate(at: isAdvertised ? nil : endpoint, from: own)
        checkAddress(of: position, &cluster)
    }

    /// Tests the advertised address of a member that is reached at another one.
    func checkAddress(of position: Int, _ cluster: inout ClusterView) {
        guard cluster[position].foundAt != nil else { return }
        let record = cluster[position].certifiedRecord.record
        let advertised = record.endpoint(from: cluster.configuration.endpoints)
        // Expecting the node would let the transport reuse the connection to its other address.
        startSync(nil, at: advertised, for: .addressCheck(of: record.node, at: advertised), &cluster)
    }

    mutating func finishAddressCheck(
        of node: NodeID, at advertised: Endpoint, _ result: Result<(NodeID, [UInt8]), ExchangeFailure>,
        _ cluster: inout ClusterView
    ) {
        let responder = finish(at: advertised, result, &cluster)
        guard let position = cluster.position(of: node), let found = cluster[position].foundAt else { return }
        guard responder == node else {
            return cluster.report(.misaddressed(node, advertised: advertised, found: found))
        }
        let own = cluster.configuration.endpoints
        cluster[position].locate(at: nil, from: own)
    }
}
