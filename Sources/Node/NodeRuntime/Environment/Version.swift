import CVersion

/// The version of this program, as reported to its package and to clients.
package enum Version {
    /// The release version. Packaged builds append the build identifier after a +.
    package static let text = String(cString: edgenode_version())
}
