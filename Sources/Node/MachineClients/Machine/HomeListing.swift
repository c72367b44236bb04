/// Lists the directory of the users' homes, which may be on a server that is down.
struct HomeListing: UserJob {
    static let name = "homes"

    func perform(in root: MachineRoot, as account: Account) -> [String] { root.names(in: account.home) }
}
