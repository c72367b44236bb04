/// The names under which the parser accepts a key or a table.
package struct SettingNames: Encodable, Sendable {
    /// How a value is written outside a TOML document.
    enum Form: String, Encodable, Sendable {
        case string
        /// Strings that commas separate.
        case list
        /// A number, a flag or a table, as in TOML.
        case literal

        init<Value>(_ kind: SettingKind<Value>) {
            switch (kind.node("1"), kind.node("true")) {
            case (.string, .string): self = .string
            case (.list, _): self = .list
            default: self = .literal
            }
        }
    }

    /// The full standard name, such as `store.deduplicate_after`.
    let name: String
    /// The former name of the last component, such as `fold_after`.
    var alias: String?
    /// The environment variables that override the key, the standard one first.
    var variables: [String] = []
    var isTable = false
    /// Whether only the node's own files and environment can set the key.
    var isLocal = false
    var form = Form.literal
}
