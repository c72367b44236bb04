import Access
import ArgumentParser

struct TokenCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Create an access token for a machine.",
        discussion: """
            The token is printed once, to standard error, and is not stored. Standard output receives the \
            line for the file set in access.credentials_file, which contains only the token's SHA-256 hash. \
            Clients send the token as a Bearer token, or as the password with any user name.

            EXAMPLE
              edgenode token ci-runner >> /etc/edgenode/credentials
            """)

    @OptionGroup var principal: PrincipalOptions

    func run() throws {
        let secret = AccessToken.newSecret()
        let token = AccessToken(secret: secret, name: principal.name, role: principal.role)
        Terminal.printError(secret)
        Terminal.show("\(token.name) \(token.role.name) \(token.digest)")
    }
}
