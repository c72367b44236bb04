import Access
import Support

/// The secrets of CI's token and of the admin token: those that the operator supplies, and those generated in this run.
struct SetupTokens {
    static let adminName = "setup-admin"

    private var supplied: [AccessRole: String] = [:]
    private(set) var generated: [AccessRole: String] = [:]
    /// The hashes of the generated secrets, as in setup.toml.
    private(set) var generatedHashes: [String] = []

    init(_ options: SetupOptions) throws(CommandFailure) {
        if let file = options.tokenFile { supplied[.deployer] = try Self.read(file) }
        if let file = options.adminTokenFile { supplied[.admin] = try Self.read(file) }
        guard Set(supplied.values).count == supplied.count else {
            throw CommandFailure(.badData, "CI's token and the admin token must differ")
        }
    }

    func isSupplied(_ role: AccessRole) -> Bool { supplied[role] != nil }

    /// Generates the secret unless it was supplied.
    mutating func token(named name: String, role: AccessRole) -> AccessToken {
        let secret = supplied[role] ?? AccessToken.newSecret()
        let token = AccessToken(secret: secret, name: name, role: role)
        if !isSupplied(role) {
            generated[role] = secret
            generatedHashes.append(SetupSettings.hash(of: token))
        }
        return token
    }

    private static func read(_ file: String) throws(CommandFailure) -> String {
        let secret: String
        do throws(TextFileError) { secret = TextDecoding.word(try TextFile.firstLine(of: file) ?? "") } catch
        {
            throw CommandFailure(error)
        }
        // Only an unsalted hash is stored, so the secret must be long. Further underscores mark other kinds of tokens.
        let random = secret.utf8.dropFirst(AccessToken.prefix.utf8.count)
        guard secret.hasPrefix(AccessToken.prefix), random.count >= 32,
            random.allSatisfy({ ASCII.isAlphanumeric($0) })
        else {
            throw CommandFailure(
                .badData,
                "\(file) must contain \(AccessToken.prefix) and at least 32 random letters and digits; "
                    + "to create a token, run: echo \(AccessToken.prefix)$(openssl rand -hex 32)")
        }
        return secret
    }
}
