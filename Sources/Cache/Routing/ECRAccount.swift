import ObjectStorage
import Upstream

/// Where and as whom the node asks for the password of an Amazon ECR registry.
public struct ECRAccount: Sendable, Equatable {
    package let region: String
    package let api: UpstreamURL
    package let aws: AWSSettings

    /// - Parameter api: nil for the region's public endpoint.
    package init(region: String, api: UpstreamURL?, aws: AWSSettings) {
        let host = "api.ecr.\(region).amazonaws.com" + (region.hasPrefix("cn-") ? ".cn" : "")
        self.api = api ?? UpstreamURL(origin: UpstreamOrigin(scheme: .https, host: host))
        (self.region, self.aws) = (region, aws)
    }

    /// Returns the region in a name such as `123456789012.dkr.ecr.eu-west-1.amazonaws.com`, or in its FIPS or dual-stack form.
    package static func region(ofHost host: String) -> String? {
        let labels = host.replacing(".dkr-ecr", with: ".dkr.ecr").split(separator: ".")
        guard labels.count >= 6, labels[1] == "dkr", ["ecr", "ecr-fips"].contains(labels[2]) else {
            return nil
        }
        return String(labels[3])
    }
}
