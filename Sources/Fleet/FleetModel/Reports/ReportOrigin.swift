import NodeTrust
import Support

/// Where and when a report was written.
package struct ReportOrigin: Sendable, Equatable {
    /// The node's clock, in seconds since 1970.
    package var time: Int64
    /// Chosen at random when the node starts.
    package var process: UInt64
    package var machine: MachineIdentity?
    /// The time zone in which the node evaluates windows.
    package var timeZone: String?
    /// Where the site's other nodes reach this one, as `host:port`.
    package var address: String?

    package init(time: Int64, process: UInt64) { (self.time, self.process) = (time, process) }

    func write(to writer: inout WireWriter) {
        writer.writeNumber(UInt64(clamping: time))
        writer.write(process)
        let hashes = machine.map { [$0.system] + $0.adapters } ?? []
        writer.writeNumber(hashes.count)
        for hash in hashes { writer.write(hash) }
        writer.writeTruncated(timeZone, limit: 63)
        writer.writeTruncated(address, limit: 260)
    }

    init(from reader: inout WireReader) throws(WireError) {
        time = Int64(try reader.readNumber(limit: 1 << 48))
        process = try reader.read(UInt64.self)
        var hashes: [UInt32] = []
        for _ in 0..<(try reader.readCount(limit: 1 + MachineIdentity.adapterLimit)) {
            hashes.append(try reader.read(UInt32.self))
        }
        machine = hashes.first.map { MachineIdentity(system: $0, adapters: Array(hashes.dropFirst())) }
        timeZone = Self.printable(try reader.readTruncated())
        address = Self.printable(try reader.readTruncated())
    }

    private static func printable(_ text: String?) -> String? {
        text?.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7f } == true ? text : nil
    }
}
