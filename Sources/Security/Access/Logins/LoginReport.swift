import Support

/// What a node tells its neighbors about one login for one repository (Sources/Gossip/wire-formats.md).
package struct LoginReport: Hashable, Sendable {
    /// Identifies a login for one repository.
    package struct Key: Hashable, Sendable {
        /// `REGISTRY/NAME`, or `REGISTRY` for the check of `docker login`.
        package let subject: String
        /// The Base64 form of the login's Argon2id hash.
        package let hash: String

        package init(subject: String, hash: String) { (self.subject, self.hash) = (subject, hash) }
    }

    /// The maximum number of reports in a message.
    package static let countLimit = 512
    /// The maximum of each number. It is odd, so the last generation is a rejection.
    static let numberLimit: Int64 = 1 << 40 - 1
    static let subjectByteLimit = 1024
    private static let (version, hashSize) = (UInt8(1), 32)

    package let key: Key
    /// The number of times that the registry's verdict has changed. It is even for an acceptance.
    package let generation: Int64
    /// Orders the acceptances of one generation.
    package let serial: Int64
    /// The seconds since the verdict. Unlike a date, an age means the same on nodes whose clocks differ.
    package let age: Int64

    package init(_ key: Key, generation: Int64, serial: Int64, age: Int64) {
        (self.key, self.generation, self.serial, self.age) = (key, generation, serial, age)
    }

    package var isAccepted: Bool { generation.isMultiple(of: 2) }

    /// Encodes at most `countLimit` reports, omitting those whose key no neighbor could decode.
    package static func encode(_ reports: some Sequence<LoginReport>) -> [UInt8] {
        var writer = WireWriter()
        writer.write(version)
        for report in reports {
            guard let hash = Base64.decode(report.key.hash), hash.count == hashSize,
                report.key.subject.utf8.count <= subjectByteLimit
            else { continue }
            var record = WireWriter()
            record.writeText(report.key.subject)
            record.write(hash)
            for number in [report.generation, report.serial, report.age] {
                record.writeNumber(UInt64(number))
            }
            writer.writeBlock(record.bytes)
        }
        return writer.bytes
    }

    /// Decodes a message. Further fields of a report are ignored.
    package static func decode(_ bytes: [UInt8]) throws(WireError) -> [LoginReport] {
        var reader = WireReader(bytes)
        guard try reader.read(UInt8.self) == version else {
            throw .malformed("the logins are not in format version \(version)")
        }
        var reports: [LoginReport] = []
        while !reader.isAtEnd {
            guard reports.count < countLimit else { throw .malformed("more than \(countLimit) logins") }
            var record = WireReader(try reader.readBlock(limit: 2 * subjectByteLimit))
            let subject = try record.readText(limit: subjectByteLimit)
            let hash = Base64.encode(try record.readBytes(hashSize))
            let generation = Int64(try record.readNumber(limit: UInt64(numberLimit)))
            let serial = Int64(try record.readNumber(limit: UInt64(numberLimit)))
            let age = Int64(try record.readNumber(limit: UInt64(numberLimit)))
            reports.append(
                LoginReport(
                    Key(subject: subject, hash: hash), generation: generation, serial: serial, age: age))
        }
        return reports
    }
}
