import FleetHeadOffice
import FleetModel
import NodeTrust
import Support

/// The chart's values that a head office applies without a restart.
package struct HeadOfficeValues: Decodable, Sendable {
    package struct Site: Codable, Equatable, Sendable {
        /// Each machine that is added to a Kubernetes cluster joins with the site's token, so that is valid for as long as possible.
        private static let tokenSeconds: Int64 = 730 * 86_400

        package let name: String
        let labels: [String: String]
        let timeZone: String?
        /// The key in the Secret from which the site's token is derived.
        let secretKey: String

        /// Returns the secret of the site's token. Blocks.
        /// - Parameter directory: where the Secret is mounted.
        package func secret(in directory: String) throws(CommandFailure) -> String {
            let text: String
            do throws(TextFileError) { text = try TextFile("\(directory)/\(secretKey)").text } catch {
                throw CommandFailure(
                    .noInput,
                    "cannot read the Secret's key \(secretKey) (\(error.reason)); set it to the output of: openssl rand -hex 32"
                )
            }
            return try SiteToken.secret(supplied: text)
        }

        /// Returns the equivalent of `site add --if-missing --token-file`.
        /// - Parameter previous: the values that were applied last. Only their settings are removed, so those from commands stay.
        package func change(secret: String, after previous: Site? = nil) -> SiteChange {
            var change = SiteChange(.add, name)
            change.ifMissing = true
            change.ifExists = true
            change.labels = labels.map { "\($0.key)=\($0.value)" }.sorted()
            change.removeLabels = previous?.labels.keys.filter { labels[$0] == nil }.sorted()
            change.timeZone = timeZone ?? (previous?.timeZone == nil ? nil : "")
            change.tokenSecret = secret
            change.validSeconds = Self.tokenSeconds
            return change
        }
    }

    package let replicas: Int
    package let sites: [Site]

    /// Blocks.
    package init(file: String) throws(CommandFailure) {
        do { self = try JSONCoding.decode(Self.self, from: try TextFile(file).bytes) } catch {
            throw CommandFailure(
                .noInput, "cannot read \(file): \(error); run this in a pod of the chart's mode head-office")
        }
    }
}
