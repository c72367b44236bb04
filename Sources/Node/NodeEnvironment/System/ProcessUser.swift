import Glibc
import Support

/// Switches a command that was started with sudo between root and the node's user. The switch applies to all threads.
package enum ProcessUser {
    /// - Parameter permanently: whether to give up `asRoot`.
    /// - Returns: false if the process may not change its user.
    static func become(_ user: uid_t, group: gid_t, permanently: Bool) -> Bool {
        let account = getpwuid(user)?.pointee
        let (name, group) = (account.map { String(cString: $0.pw_name) } ?? "", account?.pw_gid ?? group)
        // git reads the node's credentials from its home directory.
        if permanently, let account { setenv("HOME", account.pw_dir, 1) }
        guard initgroups(name, group) == 0, setgid(group) == 0 else { return false }
        return permanently ? setuid(user) == 0 : leaveRoot(for: user)
    }

    /// Gives up root for good, with all of its groups and capabilities. Call it before any thread starts.
    /// - Returns: false if the process may still have one of them.
    package static func dropPrivileges(to user: uid_t, group: gid_t) -> Bool {
        // The process may have inherited the effect of `keepFileAccess`.
        ProcessControl.setSecureBits.call(0)
        return setgroups(0, nil) == 0 && setgid(group) == 0 && setuid(user) == 0 && setuid(0) != 0
    }

    /// Keeps root as the saved user ID only. The real ID changes too, because access(2) checks it.
    private static func leaveRoot(for user: uid_t) -> Bool { setreuid(user, 0) == 0 && seteuid(user) == 0 }

    /// Runs `body` as root if the process was started as root, and otherwise as the current user.
    package static func asRoot<Value, Failure>(_ body: () throws(Failure) -> Value) throws(Failure) -> Value {
        let user = geteuid()
        guard user != 0, seteuid(0) == 0 else { return try body() }
        _ = setuid(0)
        defer { if !leaveRoot(for: user) { fatalError("cannot switch back to user \(user)") } }
        return try body()
    }

    /// Keeps root's access to files after a switch to the node's user, who still owns the files that are created.
    /// Call it before any thread starts, because threads inherit the setting.
    package static func keepFileAccess() {
        guard geteuid() == 0 else { return }
        let noSetuidFixup: UInt = 1 << 2
        // If this fails, the command reports each file that the node's user cannot open.
        ProcessControl.setSecureBits.call(noSetuidFixup)
    }

    /// Keeps the service's capability to listen on port 443 from the programs that this process runs. Call it before
    /// any thread starts.
    package static func clearAmbientCapabilities() {
        let clearAll: UInt = 4
        ProcessControl.ambientCapabilities.call(clearAll)
    }
}
