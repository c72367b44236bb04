/// The names under which the parser accepts a key or a table.
package struct SettingNames: Encodable, Sendable {
    /// The full standard name, such as `store.deduplicate_after`.
    let name: String
    /// The former name of the last component, such as `fold_after`.
    var alias: String?
    /// The environment variables that override the key, the standard one first.
    var variables: [String] = []
    var isTable = false
    /// Whether only the node's own files and environment can set the key.
    var isLocal = false
}
