import Access
import ArgumentParser
import Glibc
import Support

struct PasswordCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "password",
        abstract: "Hash a user's password for the credentials file.",
        discussion: """
            Prompts for the password without echoing it. If standard input is not a terminal, reads the \
            password from its first line. Prints one line for the file set in access.credentials_file; the \
            third field can also be used as password_hash in the configuration. The password itself is not \
            stored.

            EXAMPLES
              edgenode password alice --role operator >> /etc/edgenode/credentials
              pass show edge/alice | edgenode password alice
            """)

    @OptionGroup var principal: PrincipalOptions

    func run() throws {
        let password = try Self.password(for: principal.name)
        do throws(PasswordHashError) {
            Terminal.show(
                "\(principal.name) \(principal.role.name) \(try PasswordHash.make(of: password).text)")
        } catch {
            throw CommandFailure(.badData, error.reason)
        }
    }

    private static func password(for name: String) throws(CommandFailure) -> String {
        guard isatty(STDIN_FILENO) == 1 else {
            do throws(TextFileError) {
                if let line = try TextFile.firstLine(of: "-") { return line }
            } catch { throw CommandFailure(error) }
            throw CommandFailure(.noInput, "standard input is empty; expected a password")
        }
        let first = try HiddenInput.ask("Password for \(name): ")
        guard try HiddenInput.ask("Repeat password: ") == first else {
            throw CommandFailure(.badData, "the passwords do not match")
        }
        return first
    }
}
