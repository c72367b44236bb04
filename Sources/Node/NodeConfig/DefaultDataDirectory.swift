/// Finds the default data directory.
package enum DefaultDataDirectory {
    /// The state directory that systemd created for the service, else the user's data directory (XDG Base
    /// Directory Specification); nil if neither is known.
    package static func standard(_ environment: [String: String]) -> String? {
        // systemd separates multiple directories with colons. The node uses the first.
        if let state = environment["STATE_DIRECTORY"]?.split(separator: ":").first { return String(state) }
        // The specification says to ignore relative paths.
        if let data = environment["XDG_DATA_HOME"], data.hasPrefix("/") { return data + "/edgenode" }
        if let home = environment["HOME"], home.hasPrefix("/") { return home + "/.local/share/edgenode" }
        return nil
    }
}
