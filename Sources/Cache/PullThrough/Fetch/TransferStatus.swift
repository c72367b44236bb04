/// The status of an in-flight download, for display.
public struct TransferStatus: Sendable, Codable, Equatable {
    public var name: String
    public var receivedBytes: Int64
    /// Nil while the length is not known.
    public var totalBytes: Int64?
    public var readers: Int
    /// Whether the name may be shown only to users with access to private content.
    public var isPrivate: Bool

    public init(
        name: String, receivedBytes: Int64, totalBytes: Int64? = nil, readers: Int,
        isPrivate: Bool = false
    ) {
        self.name = name
        self.receivedBytes = receivedBytes
        self.totalBytes = totalBytes
        self.readers = readers
        self.isPrivate = isPrivate
    }
}

extension Download {
    /// The download's status, for display.
    var report: TransferStatus {
        let (received, total, readers, isPrivate) = state.withLock {
            ($0.ingest?.presentCount ?? 0, $0.ingest?.size, $0.readers.count, $0.isPrivate)
        }
        return TransferStatus(
            name: request.name.text, receivedBytes: received, totalBytes: total, readers: readers,
            isPrivate: isPrivate)
    }
}

extension FetchCoordinator {
    /// The status of all in-flight downloads, sorted by name.
    public var underWay: [TransferStatus] {
        runningFlights.map(\.report).sorted { $0.name < $1.name }
    }
}
