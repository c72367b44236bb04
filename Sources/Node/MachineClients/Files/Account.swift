import CLinux
import Glibc
import Support

/// A user of the machine, whose home may have settings of clients.
package struct Account: Codable, Hashable, Sendable {
    /// The time for one operation in a home, which may be on a server that is down.
    private static let timeoutNanoseconds: UInt64 = 5_000_000_000

    package let name: String
    let user: uid_t
    let group: gid_t
    package let home: String

    /// Runs `body` on a thread that has only this user's access to files, because the user controls every link in the
    /// home. A process that is not root keeps its own access.
    /// - Returns: nil if `body` has not returned in time. Its thread is then abandoned.
    func access<Value: Sendable>(_ body: @escaping @Sendable () throws(SettingsError) -> Value)
        -> Result<Value, SettingsError>?
    {
        let outcome = Monitor<Result<Value, SettingsError>?>(nil)
        let thread = try? Thread(name: "user-files") {
            var result = Result<Value, SettingsError>.failure(
                SettingsError(home, "cannot be opened as the user \(name)"))
            if geteuid() != 0 || user == 0 || Self.setThreadFileAccess(user: user, group: group) {
                result = Result(catching: body)
            }
            outcome.update { [result] in $0 = result }
        }
        thread?.detach()
        let deadline = monotonicNanoseconds() + Self.timeoutNanoseconds
        return outcome.wait { result in
            result != nil || monotonicNanoseconds() >= deadline ? .done(result) : .until(deadline)
        }
    }

    /// Changes the calling thread's identity for file access. The C library's functions would change all threads, and
    /// Swift does not import syscall(2), because it is variadic.
    @discardableResult
    static func setThreadFileAccess(user: uid_t, group: gid_t) -> Bool {
        typealias SystemCall = @convention(c) (Int, Int, Int) -> Int
        guard let symbol = dlsym(nil, "syscall") else { return false }
        let call = unsafeBitCast(symbol, to: SystemCall.self)
        guard call(Int(SYS_setgroups), 0, 0) == 0 else { return false }
        _ = call(Int(SYS_setfsgid), Int(group), 0)
        _ = call(Int(SYS_setfsuid), Int(user), 0)
        // These calls report no error. An invalid ID makes them return the current one.
        return call(Int(SYS_setfsgid), -1, 0) == Int(group) && call(Int(SYS_setfsuid), -1, 0) == Int(user)
    }
}
