import NodeTrust
import Support

extension NodeReport {
    private static let clientListenerTag = ReportSections.Tag(16)

    /// Where client nodes reach an enrolled node, as `host:port`. Nil if it cannot serve any. Set `origin` first, because
    /// the host is left out if it is that of `origin.address`.
    package var clientListener: String? {
        get {
            guard let bytes = sections?[Self.clientListenerTag] else { return nil }
            let text = String(decoding: bytes, as: UTF8.self)
            let address = text.hasPrefix(":") ? originHost + text : text
            return SiteRecord.Node.isAddress(address) ? address : nil
        }
        set {
            let host = originHost
            let text = newValue.map { $0.hasPrefix(host + ":") ? String($0.dropFirst(host.count)) : $0 }
            sections?[Self.clientListenerTag] = text.map { Array($0.utf8) }
        }
    }

    private var originHost: String {
        guard let address = origin?.address, let colon = address.lastIndex(of: ":") else { return "" }
        return String(address[..<colon])
    }
}
