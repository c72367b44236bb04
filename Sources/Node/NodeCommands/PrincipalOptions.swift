import Access
import ArgumentParser
import NodeConfig

/// The name and role for an entry of the credentials file.
struct PrincipalOptions: ParsableArguments {
    @Argument(help: "The name of the user or token, as used in access rules and logs.")
    var name: String
    @Option(
        help: "The role: \"viewer\" (the default), \"deployer\", \"operator\" or \"admin\".",
        completion: .list(AccessRole.allCases.map(\.name)),
        transform: Self.role)
    var role = AccessRole.viewer

    func validate() throws {
        guard PrincipalName.isValid(name) else { throw ValidationError(PrincipalName.complaint(name)) }
    }

    private static func role(_ name: String) throws -> AccessRole {
        guard let role = AccessRole(name: name) else {
            throw ValidationError("expected viewer, deployer, operator or admin")
        }
        return role
    }
}
