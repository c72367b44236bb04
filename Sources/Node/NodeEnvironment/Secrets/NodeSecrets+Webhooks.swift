import FeatureSettings
import Support
import Webhooks

extension NodeSecrets {
    /// Reads the signing secret of a webhook.
    /// - Throws: `CommandFailure` naming the file and the remedy.
    package static func secret(of webhook: WebhookEndpoint) throws(CommandFailure) -> WebhookSecret {
        let key = "webhook.secret_file"
        let text = try token(in: webhook.secretFile, key: key)
        do throws(WebhookSecret.Invalid) { return try WebhookSecret(parsing: text) } catch {
            throw CommandFailure(
                .configuration,
                "\(key): \(webhook.secretFile): \(error); generate a secret with: echo whsec_$(head -c 32 /dev/urandom | base64)"
            )
        }
    }
}
