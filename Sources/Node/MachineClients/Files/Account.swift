import Glibc

/// A user of the machine, whose home may have settings of clients.
package struct Account: Codable, Hashable, Sendable {
    package let name: String
    let user: uid_t
    let group: gid_t
    package let home: String
}
