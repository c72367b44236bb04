/// Runs operations on the system's files directly, and those on a user's files as that user, within a time limit.
final class FileAccess {
    /// After this many homes have timed out, their server is probably down, and no further one is tried.
    private static let timeoutLimit = 3

    let root: MachineRoot
    private var unresponsive: Set<Account> = []

    init(_ root: MachineRoot) { self.root = root }

    func perform<Value: Sendable>(
        as account: Account?, _ body: @escaping @Sendable (MachineRoot) throws(SettingsError) -> Value
    ) throws(SettingsError) -> Value {
        guard let account else { return try body(root) }
        let isSkipped = unresponsive.contains(account) || unresponsive.count >= Self.timeoutLimit
        let root = root
        if !isSkipped, let result = account.access({ () throws(SettingsError) in try body(root) }) {
            return try result.get()
        }
        unresponsive.insert(account)
        throw SettingsError(account.home, "does not respond")
    }

    /// Returns the file as it is on the disk, or nil if it does not exist.
    func read(_ path: String, as account: Account?) throws(SettingsError) -> [UInt8]? {
        let limit = account == nil ? 1 << 20 : 64 << 10
        return try perform(as: account) { root throws(SettingsError) in try root.read(path, limit: limit) }
    }
}
