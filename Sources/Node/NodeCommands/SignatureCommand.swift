import ArgumentParser
import ContentPolicy
import FeatureSettings
import FoundationEssentials
import Sigstore
import Support

struct SignatureCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "signature", abstract: "Verify a file's Sigstore bundle without a network.",
        discussion:
            "Uses the same checks as the policy does for images. Exits with status 65 if the signature is not accepted."
    )

    @Argument(help: "The signed file.", completion: .file()) var file: String
    @Option(help: ArgumentHelp("The bundle, as `cosign sign-blob --bundle` writes it.", valueName: "file"))
    var bundle: String
    @Option(help: ArgumentHelp("The signer's public key.", valueName: "file")) var key: String?
    @Option(help: ArgumentHelp("The identity of a keyless signer.", valueName: "pattern")) var identity:
        String?
    @Option(help: ArgumentHelp("The OIDC issuer of that identity.", valueName: "url")) var issuer: String?
    @Option(help: ArgumentHelp("The URL of the repository whose CI job has signed.", valueName: "pattern"))
    var sourceRepository: String?
    @Option(help: ArgumentHelp("Sigstore's trusted_root.json.", valueName: "file")) var trustedRoot: String?

    func run() throws {
        var requirements = Requirements()
        requirements.keyFiles = key.map { [$0] } ?? []
        if let identity, let issuer, let trustedRoot {
            (requirements.identities, requirements.trustedRootFile) = (
                [SignerIdentity(issuer: issuer, identity: identity, sourceRepository: sourceRepository)],
                trustedRoot
            )
        }
        guard [identity, issuer, trustedRoot].allSatisfy({ ($0 == nil) == requirements.identities.isEmpty }),
            sourceRepository == nil || identity != nil,
            let signers = try requirements.readSigners()
        else {
            throw CommandFailure(.usage, "specify --key, or --identity with --issuer and --trusted-root")
        }
        let contents = try [bundle, file].map { path in
            guard let data = FileManager.default.contents(atPath: path) else {
                throw CommandFailure(.noInput, "cannot read \(path)")
            }
            return Array(data)
        }
        do { try signers.verify(Signature(bundle: contents[0], ofFile: contents[1])) } catch {
            throw CommandFailure(.badData, "the signature is refused: \(error)")
        }
        Terminal.show("the signature is valid")
    }
}
