import Logging
import Support

/// The contents of `verified-credentials.json` (Sources/Security/state-formats.md).
struct CredentialHashFile: Codable {
    /// Values by subject and hash.
    typealias Table<Value> = [String: [String: Value]]

    /// The acceptances from before the node took its zone's salt.
    struct Earlier: Codable {
        var salt: String
        var repositories: Table<Int64>
    }

    private var version = 1
    var salt = Base64.encode((0..<PasswordHash.saltSize).map { _ in UInt8.random(in: .min ... .max) })
    private var repositories: Table<Int64> = [:]
    private var rejected: Table<Int64>?
    private var unmatched: Table<Int64>?
    /// The generation and the serial number of each entry of `repositories` and `rejected`.
    private var order: Table<[Int64]>?
    var earlier: Earlier?

    init() {}

    init(_ ledger: LoginLedger, salt: String, earlier: Earlier?) {
        (self.salt, self.earlier) = (salt, earlier)
        repositories = ledger.times(accepted: true)
        rejected = ledger.times(accepted: false)
        order = ledger.entries.mapValues { $0.mapValues { [$0.generation, $0.serial] } }
        unmatched = ledger.unmatched.reduce(into: Table<Int64>()) {
            $0[$1.key.subject, default: [:]][$1.key.hash] = $1.value
        }
    }

    /// Returns nil if the file is missing or unusable. Blocks.
    static func read(_ file: StateFile, logger: Logger) -> CredentialHashFile? {
        let consequence = "registry credentials work offline again once their registry has accepted them"
        do {
            guard let saved = try file.read(Self.self) else { return nil }
            if saved.isValid { return saved }
            logger.error("\(file.path) has an unknown format; \(consequence)")
        } catch { logger.error("failed to read \(file.path); \(consequence): \(error)") }
        return nil
    }

    private var isValid: Bool {
        let limit = LoginReport.numberLimit
        let times = [repositories, rejected, unmatched, earlier?.repositories].compactMap(\.self)
        let numbers = (order ?? [:]).values.flatMap(\.values)
        return version == 1
            && [salt, earlier?.salt ?? salt].allSatisfy { Base64.decode($0)?.count == PasswordHash.saltSize }
            && times.flatMap(\.values).flatMap(\.values).allSatisfy((-2 * limit...limit).contains)
            && numbers.allSatisfy { $0.count == 2 && $0.allSatisfy((0...limit).contains) }
    }

    var ledger: LoginLedger {
        var entries: Table<LoginLedger.Entry> = [:]
        for (table, parity) in [(repositories, Int64(0)), (rejected ?? [:], 1)] {
            for (subject, times) in table {
                for (hash, time) in times {
                    let numbers = order?[subject]?[hash] ?? [0, 0]
                    entries[subject, default: [:]][hash] = LoginLedger.Entry(
                        time: time, generation: numbers[0] & ~1 | parity, serial: numbers[1])
                }
            }
        }
        let rejections = (unmatched ?? [:]).flatMap { subject, times in
            times.map { (LoginReport.Key(subject: subject, hash: $0), $1) }
        }
        return LoginLedger(entries, unmatched: Dictionary(rejections, uniquingKeysWith: max))
    }
}

extension LoginLedger {
    /// Returns the times of the acceptances or of the rejections.
    func times(accepted: Bool) -> CredentialHashFile.Table<Int64> {
        entries.mapValues { $0.compactMapValues { $0.isAccepted == accepted ? $0.time : nil } }
            .filter { !$0.value.isEmpty }
    }
}
