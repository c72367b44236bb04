/// The names under which the parser accepts a key or a table.
package struct SettingNames: Encodable, Sendable {
    /// How a value is written outside a TOML document.
    package enum Form: String, Encodable, Sendable {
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
    package let name: String
    /// The former name of the last component, such as `fold_after`.
    package let alias: String?
    /// The environment variables that override the key, the standard one first.
    let variables: [String]
    let isTable: Bool
    let scope: SettingScope
    package let form: Form

    init(
        name: String, alias: String? = nil, variables: [String] = [], isTable: Bool = false,
        form: Form = .literal
    ) {
        (self.name, self.alias, self.variables) = (name, alias, variables)
        (self.isTable, self.form, scope) = (isTable, form, SettingScope(of: name))
    }
}
