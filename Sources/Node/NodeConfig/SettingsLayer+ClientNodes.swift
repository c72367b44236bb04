import NodeTrust

extension SettingsLayer {
    /// The distributed keys that suit any machine. The others size, fill or restrict the store and the traffic of the
    /// site's nodes, which apply them to the requests of client nodes too.
    fileprivate static let clientNodeKeys: Set<String> = [
        "fleet.interval", "log.format", "log.level", "log.requests", "metrics.enabled", "upstream.proxy",
        "upstream.no_proxy", "upstream.connect_timeout", "upstream.first_byte_timeout",
        "upstream.stall_timeout",
    ]
}

extension [SettingsLayer] {
    /// The layers with only the keys that apply on a client node. None of them is empty.
    package var forClientNodes: Self {
        map { layer in
            let values = layer.values.filter { SettingsLayer.clientNodeKeys.contains($0.key) }
            return SettingsLayer(origin: layer.origin, values: values)
        }.filter { !$0.values.isEmpty }
    }
}
